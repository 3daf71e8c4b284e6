import type { Clock } from '../../../util/clock.js'
import { noteSending, type Delivery } from '../../../engine/delivery.js'
import { givenUp, type Topic } from '../../../engine/engine.js'
import * as latch from '../../../engine/model/latch.js'
import { at, type KeyState, type Step } from '../../../engine/model/state.js'
import type { LatchOperation, Replies, ReplyOf } from '../../../engine/operations.js'
import type { Hints } from './wake-ups.js'
import type { LineSetting } from './shared.js'
import type { Sessions } from './session-manager.js'
import { stateIn, textOf, type StoredText, type TextKind } from './counter-data.js'

/** What notes of requests are kept beyond their time, so that clocks may differ. */
const GRACE_MS = 5_000

/** What is done to a number. */
export interface Change<R> {
  readonly name: string
  readonly kind: TextKind
  /** May run several times. */
  readonly step: (state: KeyState, nowMs: number, stored: StoredText) => Step<R>
}

/** Numbers that nobody owns, each a text of its own: a pure model says what becomes of it, and the store compares. */
export class Numbers {
  readonly #clock: Clock
  readonly #sessions: Sessions
  readonly #hints: Hints

  constructor({ clock, sessions, hints }: LineSetting) {
    this.#clock = clock
    this.#sessions = sessions
    this.#hints = hints
  }

  /** Reads the state, and writes what becomes of it, if anything does. */
  async apply<R>({ name, kind, step }: Change<R>, delivery: Delivery): Promise<R> {
    const session = await this.#sessions.ready(delivery)
    const topic: Topic = { family: kind === 'latch' ? 'latch' : 'semaphore', name }
    for (;;) {
      if (delivery.abandoned) throw givenUp()
      const watch = this.#hints.watchFor(topic, kind)
      const before = await session.texts.read(name, kind, watch?.onChange)
      if (before.text !== undefined) watch?.begun()
      const state = stateIn(before)
      const nowMs = this.#clock.wall()
      const next = step(state, nowMs, before)
      if (next.state === state || next.state === at(state, nowMs)) return next.reply
      noteSending(delivery, this.#clock.now())
      const lasting = next.state.value !== undefined
      const text = textOf(next.state)
      if (!(await session.texts.write(name, kind, { text, lasting, before }))) continue
      const ends = !lasting || (before.text === undefined && next.state.expiresAtMs < Infinity)
      if (ends && text !== undefined) this.#tidyLater(name, kind, next.state)
      return next.reply
    }
  }

  /** Its time is limited, or nothing is left but notes: nobody needs it when these are due. */
  #tidyLater(name: string, kind: TextKind, { value, expiresAtMs, requests, round }: KeyState): void {
    const ends = Array.from(requests ?? [], ([, { endMs }]) => endMs)
    const endMs = Math.max(round?.endMs ?? 0, value === undefined ? 0 : expiresAtMs, ...ends)
    const tidy = async (): Promise<void> => {
      const { texts } = this.#sessions.present
      const before = await texts.read(name, kind)
      const state = at(stateIn(before), this.#clock.wall())
      if (before.text !== undefined && textOf(state) === undefined)
        await texts.write(name, kind, { text: undefined, lasting: false, before })
    }
    this.#clock.setTimer(
      () => {
        // What only notes are left of goes with this session at last.
        tidy().catch(() => undefined)
      },
      endMs + GRACE_MS - this.#clock.wall(),
      false,
    )
  }
}

type Steps = {
  readonly [Op in LatchOperation['op']]: (
    state: KeyState,
    operation: Extract<LatchOperation, { readonly op: Op }>,
    nowMs: number,
  ) => Step<Replies[Op]>
}

const STEPS: Steps = {
  'latch.set': latch.set,
  'latch.countDown': latch.countDown,
  'latch.cancel': latch.cancel,
  'latch.delete': latch.remove,
  'latch.inspect': latch.inspect,
}

/** The count-down latch: its model, on a number. */
export function applyToLatch<O extends LatchOperation>(
  operation: O,
  delivery: Delivery,
  numbers: Numbers,
): Promise<ReplyOf<O>> {
  // The compiler cannot see that model and reply belong to this operation; the table pairs them.
  const model = STEPS[operation.op] as unknown as (
    state: KeyState,
    operation: O,
    nowMs: number,
  ) => Step<ReplyOf<O>>
  const step = (state: KeyState, nowMs: number): Step<ReplyOf<O>> => model(state, operation, nowMs)
  return numbers.apply({ name: operation.name, kind: 'latch', step }, delivery)
}
