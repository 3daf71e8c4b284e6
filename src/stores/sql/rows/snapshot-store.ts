import type { StateStore } from '../../../engine/model-handlers.ts'
import type { Topic } from '../../../engine/engine.ts'
import {
  withoutExpired,
  FREE,
  type KeyState,
  type Transition,
  type WakeMessage,
} from '../../../engine/model/state.ts'
import type { Notification } from '../dialects/dialect.ts'
import { channelOf } from '../dialects/names.ts'

/** The state of one lock, semaphore or latch before and after an operation. */
export interface StateChange {
  readonly name: string
  readonly before: KeyState
  readonly after: KeyState
  readonly wakeUp: WakeUp | undefined
}

/** A wake-up message, and the topic whose waiters should receive it. */
export interface WakeUp {
  readonly topic: Topic
  readonly wake: WakeMessage
}

const WAKE_ONE: WakeMessage = { hint: 'one' }

/**
 * An in-memory copy of row states at one database time. One operation runs against the copy, which records the
 * resulting changes.
 */
export class SnapshotStore implements StateStore {
  readonly clock: { now(): number; wall(): number }
  readonly #initialStates: ReadonlyMap<string, KeyState>
  readonly #changedStates = new Map<string, KeyState>()
  readonly #wakeUps = new Map<string, WakeUp>()
  readonly #nowMs: number
  readonly #waiterAlive: boolean

  constructor(nowMs: number, states: ReadonlyMap<string, KeyState>, waiterAlive = true) {
    this.#waiterAlive = waiterAlive
    this.#nowMs = nowMs
    this.#initialStates = states
    this.clock = { now: () => nowMs, wall: () => nowMs }
  }

  read(name: string): KeyState {
    return withoutExpired(this.#changedStates.get(name) ?? this.#initialStates.get(name) ?? FREE, this.#nowMs)
  }

  apply<Reply>(topic: Topic, step: (state: KeyState, nowMs: number) => Transition<Reply>): Reply {
    const { state, reply, wake } = step(this.read(topic.name), this.#nowMs)
    this.#changedStates.set(topic.name, state)
    if (wake !== false) this.#wakeUps.set(topic.name, { topic, wake: wake === true ? WAKE_ONE : wake })
    return reply
  }

  /**
   * Returns how many subscribers would receive a wake-up for a fair-lock waiter. A database cannot count
   * subscribers, so this is 1 if the waiter's process is alive, and otherwise 0.
   */
  audience(): number {
    return this.#waiterAlive ? 1 : 0
  }

  /** Replaces each state that the operation has written with the result of `step`. */
  amend(step: (change: Pick<StateChange, 'before' | 'after'>) => KeyState): void {
    for (const [name, after] of this.#changedStates)
      this.#changedStates.set(name, step({ before: this.#initialStates.get(name) ?? FREE, after }))
  }

  /** The new state of one object, if the operation has written it. Cheaper than {@link changes}. */
  changeOf(name: string): Pick<StateChange, 'after' | 'wakeUp'> | undefined {
    const after = this.#changedStates.get(name)
    return after && { after, wakeUp: this.#wakeUps.get(name) }
  }

  /** The old and new state of each lock, semaphore or latch that the operation has written. */
  get changes(): readonly StateChange[] {
    return [...this.#changedStates].map(([name, after]) => ({
      name,
      before: withoutExpired(this.#initialStates.get(name) ?? FREE, this.#nowMs),
      after,
      wakeUp: this.#wakeUps.get(name),
    }))
  }
}

/** Converts wake-ups to notifications, without duplicates. */
export function notificationsFor(wakeUps: readonly WakeUp[]): readonly Notification[] {
  const all = wakeUps.map(toNotification)
  return [...new Map(all.map((each) => [each.channel + each.payload, each])).values()]
}

/** Converts a wake-up to a notification. */
export function toNotification({ topic, wake }: WakeUp): Notification {
  const channel = channelOf(wake.owner === undefined ? topic : { ...topic, owner: wake.owner })
  return { channel, payload: wake.hint === 'all' ? '1' : '0' }
}
