import type { Clock } from '../../util/clock.ts'
import { Callers } from '../commands/callers.ts'
import type { Interrupt } from '../commands/interrupt.ts'
import { Sleepers } from '../commands/sleep.ts'

/** The result of waiting to enter a lease as a nested holder. */
export type EnterResult = 'entered' | 'closed' | 'timeout' | 'interrupted'

/**
 * Admits the nested holders of a lease one at a time, in arrival order. Nested calls that run concurrently,
 * as with `Promise.all`, therefore take turns although they share an owner.
 *
 *     free ──enter──▶ busy ──leave──▶ busy with the next holder, or free
 *       └──────────────┴──the lease ends──▶ closed
 */
export class NestedQueue {
  #busy = false
  #closed: boolean
  readonly #callers = new Callers<Interrupt>()
  readonly #waiters: Sleepers<Interrupt, 'entered' | 'closed'>

  /** If `open` is false, the queue starts closed and admits no caller. */
  constructor(clock: Clock, open: boolean) {
    this.#waiters = new Sleepers(clock, (call) => this.#callers.delete(call))
    this.#closed = !open
  }

  /** Enters without waiting. Returns false if the queue is busy or closed. */
  tryEnter(): boolean {
    if (this.#busy || this.#closed) return false
    this.#busy = true
    return true
  }

  /** Whether the outer lease has ended, so that nested calls can no longer re-enter it. */
  get closed(): boolean {
    return this.#closed
  }

  /** Waits up to `waitMs` for the earlier nested holders to leave, then enters. */
  enter(call: Interrupt, waitMs: number): Promise<EnterResult> {
    if (this.#closed) return Promise.resolve('closed')
    if (this.tryEnter()) return Promise.resolve('entered')
    this.#callers.add(call)
    return this.#waiters.sleep(call, waitMs)
  }

  /** Admits the next waiter. */
  leave(): void {
    const next = this.#callers.first
    if (next === undefined) this.#busy = false
    else this.#waiters.wake(next, 'entered')
  }

  /** Wakes all waiters with `closed`, because the outer lease has ended. */
  close(): void {
    this.#closed = true
    this.#waiters.wakeAll('closed')
  }
}
