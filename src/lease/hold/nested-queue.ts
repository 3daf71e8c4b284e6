import type { Clock } from '../../util/clock.js'
import type { Interrupt } from '../commands/interrupt.js'
import { Sleepers } from '../commands/sleep.js'

/** How waiting for a turn ended. */
export type EnterResult = 'entered' | 'closed' | 'timeout' | 'interrupted'

/**
 * Admits the nested holders of a lease one at a time, in arrival order. Siblings under `Promise.all`
 * therefore take turns although they share an owner.
 *
 *     free ──enter──▶ busy ──leave──▶ busy with the next holder, or free
 *       └──────────────┴──the lease ends──▶ closed
 */
export class NestedQueue {
  #busy = false
  #closed: boolean
  readonly #waiting: Sleepers<Interrupt, 'entered' | 'closed'>

  /** A nested queue that is not open lets nobody in. */
  constructor(clock: Clock, open: boolean) {
    this.#waiting = new Sleepers(clock)
    this.#closed = !open
  }

  /** Enters if nobody is inside and nobody waits. */
  tryEnter(): boolean {
    if (this.#busy || this.#closed) return false
    this.#busy = true
    return true
  }

  /** Whether the outer lease has ended, so that it can no longer be entered. */
  get closed(): boolean {
    return this.#closed
  }

  /** Waits for a turn. */
  enter(call: Interrupt, waitMs: number): Promise<EnterResult> {
    if (this.#closed) return Promise.resolve('closed')
    if (this.tryEnter()) return Promise.resolve('entered')
    return this.#waiting.sleep(call, waitMs)
  }

  /** Admits the next waiter. */
  leave(): void {
    const [next] = this.#waiting
    if (next === undefined) this.#busy = false
    else this.#waiting.wake(next, 'entered')
  }

  /** Wakes all waiters with `closed`, because the outer lease has ended. */
  close(): void {
    this.#closed = true
    this.#waiting.wakeAll('closed')
  }
}
