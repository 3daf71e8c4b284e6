import type { ResolvedWaitOptions } from '../../../options/options.js'
import type { Clock } from '../../../util/clock.js'
import type { Call } from '../../commands/call.js'
import { Callers } from '../../commands/callers.js'
import { Sleepers } from '../../commands/sleep.js'
import type { WakeReason } from '../outage.js'
import { FirstFit } from './first-fit.js'

export interface PermitWaiter extends Call<ResolvedWaitOptions> {
  readonly permits: number
}

/**
 *                ┌──beginAttempt──▶ attempting ◀──beginAttempt──┐
 *                │ ┌───endAttempt───────┘                       │
 *                │ ▼                                            │
 *     add ──▶   idle ──────────────────sleep────────────────▶ asleep
 *                │ ▲                                            │
 *     delete ◀───┘ └─────────deadline, signal, giveUp───────────┘
 *
 * `isUnanswered` means that the last attempt got no reply, and may have taken permits that others are waiting for.
 */
type CallerState =
  | { readonly kind: 'idle'; readonly isUnanswered?: boolean }
  | { readonly kind: 'attempting'; readonly sinceMs: number }
  | { readonly kind: 'asleep'; readonly isUnanswered: boolean }

const IDLE: CallerState = { kind: 'idle' }

/** The callers of a permit queue in arrival order, and the state of each. The queue decides who goes next. */
export class PermitCallers {
  readonly #clock: Clock
  readonly #order = new Callers<PermitWaiter>()
  readonly #states = new Map<PermitWaiter, CallerState>()
  readonly #sleepers: Sleepers<PermitWaiter, WakeReason>
  // These save searching the states. `#setState` keeps them up to date.
  readonly #sleepersBySize = new FirstFit<PermitWaiter>()
  readonly #unansweredSleepers = new Set<PermitWaiter>()
  readonly #inFlight = { attempts: 0, permits: 0 }

  /** `onAwake` is called whenever a sleep ends. */
  constructor(clock: Clock, onAwake: (waiter: PermitWaiter) => void) {
    this.#clock = clock
    this.#sleepers = new Sleepers(clock, (waiter) => {
      this.#setState(waiter, IDLE)
      onAwake(waiter)
    })
  }

  get inFlight(): { readonly attempts: number; readonly permits: number } {
    return this.#inFlight
  }

  get hasSleepers(): boolean {
    return this.#sleepers.size > 0
  }

  get unansweredSleepers(): Iterable<PermitWaiter> {
    return this.#unansweredSleepers
  }

  /** The oldest caller, in any state. */
  get head(): PermitWaiter | undefined {
    return this.#order.first
  }

  oldestUpTo(permits: number): PermitWaiter | undefined {
    for (const waiter of this.#order) if (waiter.permits <= permits) return waiter
    return undefined
  }

  oldestSleeperUpTo(permits: number): PermitWaiter | undefined {
    return this.#sleepersBySize.find(permits)
  }

  stateOf(waiter: PermitWaiter): CallerState {
    return this.#states.get(waiter) ?? IDLE
  }

  add(waiter: PermitWaiter): void {
    this.#order.add(waiter)
    this.#sleepersBySize.add(waiter)
  }

  /** Wakes the caller if it is asleep. */
  beginAttempt(waiter: PermitWaiter): void {
    this.#sleepers.wake(waiter, 'turn')
    this.#setState(waiter, { kind: 'attempting', sinceMs: this.#clock.now() })
  }

  endAttempt(waiter: PermitWaiter, isUnanswered: boolean): void {
    this.#setState(waiter, { kind: 'idle', isUnanswered })
  }

  sleep(waiter: PermitWaiter, awaitsReply: boolean): Promise<WakeReason | 'timeout' | 'interrupted'> {
    const state = this.stateOf(waiter)
    this.#setState(waiter, {
      kind: 'asleep',
      isUnanswered: state.kind === 'idle' && state.isUnanswered === true,
    })
    return this.#sleepers.sleep(waiter, waiter.remainingMs, awaitsReply)
  }

  giveUp(shouldGiveUp: (sleeper: PermitWaiter) => boolean): void {
    this.#sleepers.wakeAll('give-up', shouldGiveUp)
  }

  /** Removes an idle caller. */
  delete(waiter: PermitWaiter): void {
    this.#order.delete(waiter)
    this.#states.delete(waiter)
    this.#sleepersBySize.delete(waiter)
  }

  #setState(waiter: PermitWaiter, next: CallerState): void {
    const previous = this.stateOf(waiter)
    if (previous.kind === 'attempting') {
      this.#inFlight.attempts -= 1
      this.#inFlight.permits -= waiter.permits
    } else if (previous.kind === 'asleep') {
      this.#sleepersBySize.setSize(waiter, Infinity)
      this.#unansweredSleepers.delete(waiter)
    }
    this.#states.set(waiter, next)
    if (next.kind === 'attempting') {
      this.#inFlight.attempts += 1
      this.#inFlight.permits += waiter.permits
    } else if (next.kind === 'asleep') {
      this.#sleepersBySize.setSize(waiter, waiter.permits)
      if (next.isUnanswered) this.#unansweredSleepers.add(waiter)
    }
  }
}
