import { setMaxListeners } from 'node:events'
import { abortReason } from '../../util/errors.js'
import type { Clock } from '../../util/clock.js'
import type { ObjectType } from '../../diagnostics.js'
import { EngineError, type Shortfall } from '../../engine/engine.js'
import type { CallSite } from './call-sites.js'
import type { Linked } from './linked-list.js'
import type { Commands } from './commands.js'
import { Interrupt } from './interrupt.js'
import { unavailable } from './failures.js'

/**
 * A first attempt may take this long even if `waitTime` is shorter, so that a healthy server can answer it.
 */
const FIRST_ATTEMPT_MS = 100

let lastCallId = 0

/** How long a call may wait, and the signal that ends it early. */
export interface CallTerms {
  readonly waitTimeMs: number
  readonly signal: AbortSignal | undefined
}

/** How a call relates to other calls and leases. */
export interface CallSetting {
  readonly clock: Clock
  /** The call re-enters a lease that is held. */
  readonly nested?: boolean | undefined
  /** The call that this one is a part of. `background`: no caller waits for this one. */
  readonly parent?: Call | 'background' | undefined
}

/**
 * Base class of every call that may wait. It has a deadline, and can be ended by its signal or by `close`.
 */
export abstract class Call<O extends CallTerms = CallTerms> extends Interrupt implements Linked<Call> {
  before: Call | undefined = undefined
  after: Call | undefined = undefined
  /** The name of the object, as the caller gave it. */
  readonly title: string
  readonly options: O
  readonly startedMs: number
  /** When waiting is over. */
  readonly deadlineMs: number
  /**
   * The call that this one is a part of, which publishes events and is counted for both. A background call is
   * its own parent.
   */
  readonly parent: Call | undefined
  /** The call re-enters a lease that is held, so closing does not end it while that lease goes on. */
  nested: boolean
  /** The call site, if it was captured. */
  site: CallSite | undefined = undefined
  /** The call has ended, with or without success. */
  over = false
  /** The wait that the next attempt reports at least, in order to pass its own process's reservation. */
  inheritedWaitMs = 0
  readonly #clock: Clock
  readonly #signal: AbortSignal | undefined
  readonly #onAbort: (() => void) | undefined
  #handle: { readonly id: number } | undefined = undefined
  #explained = false
  #suspected = false
  #announced = false
  /** Too few replicas had confirmed the last answered attempt. */
  #shortfall: Shortfall | undefined = undefined
  /** The latest error with a `cause` since the engine last answered. */
  #trouble: EngineError | undefined = undefined
  #endListeners: (() => void)[] | undefined = undefined

  constructor(title: string, options: O, { clock, nested = false, parent }: CallSetting) {
    super()
    this.title = title
    this.options = options
    this.nested = nested
    this.parent = parent === 'background' ? this : parent
    this.#clock = clock
    this.startedMs = clock.now()
    this.deadlineMs = this.startedMs + options.waitTimeMs
    this.#signal = options.signal
    if (options.signal !== undefined) {
      const { signal } = options
      this.#onAbort = () => {
        this.fire(abortReason(signal))
      }
      // Programs often share one signal among all calls. That is no leak: each call removes its listener.
      if (signal instanceof EventTarget) setMaxListeners(0, signal)
      signal.addEventListener('abort', this.#onAbort, { once: true })
    }
  }

  /** The type of the awaited object, as named in events. */
  abstract get type(): ObjectType

  /** The kind of the awaited object, as named in messages. */
  abstract get what(): 'lock' | 'semaphore' | 'latch'

  /** Whether an attempt may have been applied without our knowing, or may still be on its way. */
  abstract get unsure(): boolean

  /** Sets {@link Call.inheritedWaitMs}; 0 clears it. */
  inheritWait(ms: number): void {
    this.inheritedWaitMs = ms
  }

  /** Identifies the call in events. The call itself has cycles and internal state, so it cannot be logged. */
  get handle(): object {
    return (this.#handle ??= { id: ++lastCallId })
  }

  /** Whether the caller runs under a lease of the same lock. Warnings about such a call need its site. */
  get underLease(): boolean {
    return this.nested
  }

  /** The lease that the call was to re-enter has ended, so it competes like any other call. */
  unnest(): void {
    this.nested = false
  }

  /** Records the call site. */
  calledAt(site: CallSite): void {
    this.site = site
  }

  /** Whether to publish the `wait` event now. This is true once at most, and never after the end. */
  takeAnnouncement(): boolean {
    if (this.#announced || this.over) return false
    this.#announced = true
    return true
  }

  /** Whether the call is expected to wait indefinitely, and so gets no long-wait warning. */
  get patient(): boolean {
    return false
  }

  /** Describes what blocks the call, as a phrase that follows the object's name in a warning. */
  whom(runtime: { readonly commands: Commands }): Promise<string> {
    return Promise.resolve(`has not come (${runtime.commands.engine.name})`)
  }

  /**
   * Whether closed clients make success impossible. `closed` refers to the client of the call's `Holdfast`.
   */
  isCutOff(closed: boolean): boolean {
    return closed
  }

  /** Whether a warning has already reported what blocks this call. */
  get explained(): boolean {
    return this.#explained
  }

  /** Whether the call has already been checked for waiting on itself. */
  get suspected(): boolean {
    return this.#suspected
  }

  /** Whether to run the self-wait check now. True at most once, after the call has waited `afterMs`. */
  takeSelfWaitCheck(afterMs: number): boolean {
    if (this.#suspected || this.waitedMs < afterMs) return false
    this.#suspected = true
    return true
  }

  /** Records that a warning has reported what blocks this call. */
  explain(): void {
    this.#explained = true
  }

  /** Milliseconds since the call. */
  get waitedMs(): number {
    return this.#clock.now() - this.startedMs
  }

  /** Milliseconds until waiting is over. */
  get restMs(): number {
    return this.deadlineMs - this.#clock.now()
  }

  /** Whether waiting is over. */
  get overdue(): boolean {
    return this.#clock.now() >= this.deadlineMs
  }

  /** The deadline for an attempt that starts now. */
  attemptDeadline(commandTimeoutMs: number, nowMs: number = this.#clock.now()): number {
    const { waitTimeMs } = this.options
    const longest = nowMs + commandTimeoutMs
    if (waitTimeMs === 0) return this.startedMs + commandTimeoutMs
    return Math.min(
      longest,
      this.startedMs + Math.max(waitTimeMs, Math.min(commandTimeoutMs, FIRST_ATTEMPT_MS)),
    )
  }

  /** Releases the grant and returns true if the call was interrupted in the tick in which it succeeded. */
  disowns(got: { release(): Promise<unknown> }): boolean {
    if (this.fired) void got.release()
    return this.fired
  }

  /** The engine has answered an attempt, so earlier trouble is not reported any more. */
  attemptAnswered(): void {
    this.#shortfall = undefined
    this.#trouble = undefined
  }

  /**
   * Records why an attempt failed, because `waitTime` may cut the last attempt short before it finds a cause.
   */
  attemptFailed(error: unknown): void {
    if (!(error instanceof EngineError)) return
    if (error.shortfall !== undefined) this.#shortfall = error.shortfall
    if (error.cause !== undefined) this.#trouble = error
  }

  /**
   * Turns the error of the last attempt into the one that the caller sees. An abort wins over everything
   * else.
   */
  failure(error: unknown): unknown {
    if (this.fired) return this.reason
    if (!(error instanceof EngineError)) return error
    const { kind } = error
    const before = error.cause === undefined ? this.#trouble : undefined
    const message = before === undefined ? error.message : `${error.message}; before that: ${before.message}`
    // The last attempt may not have been sent; what matters is whether any of them may have been applied.
    const outcome = this.unsure ? 'unknown' : error.outcome
    const shortfall = kind === 'unavailable' ? (error.shortfall ?? this.#shortfall) : error.shortfall
    const { cause } = before ?? error
    return unavailable(new EngineError(message, { kind, outcome, cause, shortfall }), this.title, this.noun)
  }

  /** {@link what} at the beginning of a sentence. */
  get noun(): string {
    return this.what.charAt(0).toUpperCase() + this.what.slice(1)
  }

  /** Calls back when the call is over, whatever came of it. */
  onceOver(listener: () => void): void {
    this.#endListeners ??= []
    this.#endListeners.push(listener)
  }

  /** Ends the call, and stops listening to the caller's signal. */
  end(): void {
    this.over = true
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener('abort', this.#onAbort)
    if (this.#endListeners !== undefined) for (const listener of this.#endListeners.splice(0)) listener()
  }
}
