import type { Clock } from '../../../util/clock.js'
import { recordSend, type Delivery } from '../../../engine/delivery.js'
import { abandonedError, type Topic } from '../../../engine/engine.js'
import * as latch from '../../../engine/model/latch.js'
import { withoutExpired, type KeyState, type Transition } from '../../../engine/model/state.js'
import type { LatchOperation, Replies, ReplyOf } from '../../../engine/operations.js'
import { RELEASE_REQUEST_PREFIX } from '../../../engine/operations/latch.js'
import type { WakeUpDispatcher } from './wake-ups.js'
import { RequestSweeper } from './request-sweeper.js'
import type { QueueDependencies } from './shared.js'
import type { SessionManager } from './session-manager.js'
import { decodeCounter, encodeCounter, type StoredCounter, type CounterKind } from './counter-data.js'

/** The delay added before an expired counter is deleted, to allow for clock skew between hosts. */
const CLOCK_SKEW_MS = 5_000

/** A read-modify-write operation on a counter. */
export interface CounterUpdate<R> {
  readonly name: string
  readonly kind: CounterKind
  /** Computes the next state. It runs again after each write conflict, so it must be pure. */
  readonly step: (state: KeyState, nowMs: number, stored: StoredCounter) => Transition<R>
}

/**
 * Updates the counters of latches and semaphores with optimistic concurrency. An update reads the counter,
 * computes the new state in memory, and writes it if the version is unchanged.
 */
export class Counters {
  readonly requestSweeper: RequestSweeper
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #wakeUps: WakeUpDispatcher

  constructor({ clock, sessions, wakeUps }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#wakeUps = wakeUps
    this.requestSweeper = new RequestSweeper(clock, sessions, (name) => this.#deleteIfExpired(name, 'latch'))
  }

  /** Runs the update, and retries it on a write conflict. Writes nothing if the state is unchanged. */
  async apply<R>({ name, kind, step }: CounterUpdate<R>, delivery: Delivery): Promise<R> {
    const session = await this.#sessions.ready(delivery)
    const topic: Topic = { family: kind === 'latch' ? 'latch' : 'semaphore', name }
    if (name.startsWith(RELEASE_REQUEST_PREFIX)) this.requestSweeper.start()
    for (;;) {
      if (delivery.abandoned) throw abandonedError()
      const watch = this.#wakeUps.watchFor(topic, kind)
      const storedCounter = await session.counters.read(name, kind, watch?.onChange)
      if (storedCounter.json !== undefined) watch?.markActive()
      const state = decodeCounter(storedCounter)
      const nowMs = this.#clock.wall()
      const transition = step(state, nowMs, storedCounter)
      if (transition.state === state) return transition.reply
      const json = encodeCounter(transition.state)
      // Compare the JSON, because `withoutExpired` can return a new object although nothing has expired. A
      // needless write wakes all waiters, whose reads would then write again.
      const isUnchanged = json === encodeCounter(withoutExpired(state, nowMs))
      // An expired count is removed nevertheless, because the process that set it may have exited.
      if (isUnchanged && state.expiresAtMs > nowMs) return transition.reply
      recordSend(delivery, this.#clock.now())
      const persistent = transition.state.value !== undefined
      if (!(await session.counters.write(name, kind, { json, persistent, previous: storedCounter }))) continue
      const needsCleanup =
        !persistent || (storedCounter.json === undefined && transition.state.expiresAtMs < Infinity)
      if (needsCleanup && json !== undefined) this.#scheduleCleanup(name, kind, transition.state)
      return transition.reply
    }
  }

  /** Deletes the counter's node once its value and all its idempotency records have expired. */
  #scheduleCleanup(name: string, kind: CounterKind, { value, expiresAtMs, requests, round }: KeyState): void {
    const recordExpiryTimes = Array.from(requests ?? [], ([, { endMs }]) => endMs)
    const endMs = Math.max(round?.endMs ?? 0, value === undefined ? 0 : expiresAtMs, ...recordExpiryTimes)
    this.#clock.setTimer(
      () => {
        // Ignore a failed deletion. A counter node without a value is ephemeral, so ZooKeeper deletes it when
        // this session ends.
        this.#deleteIfExpired(name, kind).catch(() => undefined)
      },
      endMs + CLOCK_SKEW_MS - this.#clock.wall(),
      false,
    )
  }

  async #deleteIfExpired(name: string, kind: CounterKind): Promise<void> {
    const { counters } = this.#sessions.current
    const previous = await counters.read(name, kind)
    if (previous.json === undefined) return
    if (encodeCounter(withoutExpired(decodeCounter(previous), this.#clock.wall())) === undefined)
      await counters.write(name, kind, { json: undefined, persistent: false, previous })
  }
}

type LatchTransitions = {
  readonly [Op in LatchOperation['op']]: (
    state: KeyState,
    operation: Extract<LatchOperation, { readonly op: Op }>,
    nowMs: number,
  ) => Transition<Replies[Op]>
}

const LATCH_TRANSITIONS: LatchTransitions = {
  'latch.set': latch.set,
  'latch.countDown': latch.countDown,
  'latch.cancel': latch.cancel,
  'latch.delete': latch.remove,
  'latch.inspect': latch.inspect,
}

/** Applies a latch operation to the latch's counter in ZooKeeper, and resolves to the reply. */
export function applyToLatch<O extends LatchOperation>(
  operation: O,
  delivery: Delivery,
  counters: Counters,
): Promise<ReplyOf<O>> {
  // The cast is needed because the compiler cannot match each latch operation with its reply type here.
  const applyOperation = LATCH_TRANSITIONS[operation.op] as unknown as (
    state: KeyState,
    operation: O,
    nowMs: number,
  ) => Transition<ReplyOf<O>>
  const step = (state: KeyState, nowMs: number): Transition<ReplyOf<O>> =>
    applyOperation(state, operation, nowMs)
  return counters.apply({ name: operation.name, kind: 'latch', step }, delivery)
}
