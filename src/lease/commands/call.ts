import { setMaxListeners } from 'node:events'
import { abortReason } from '../../util/errors.js'
import type { Clock } from '../../util/clock.js'
import type { ObjectType } from '../../diagnostics.js'
import { EngineError, type ReplicaShortfall } from '../../engine/engine.js'
import type { CallSite } from './call-sites.js'
import type { ListNode } from './linked-list.js'
import type { Commands } from './commands.js'
import { Interrupt } from './interrupt.js'
import { toUnavailableError } from './failures.js'

/**
 * A first attempt may take this long even if `waitTime` is shorter, so that a healthy server can answer it.
 */
const FIRST_ATTEMPT_MS = 100

let lastCallId = 0

/** How long a call may wait, and the signal that ends it early. */
export interface CallOptions {
  readonly waitTimeMs: number
  readonly signal: AbortSignal | undefined
}

/** The clock of a call, and its relation to other calls and leases. */
export interface CallContext {
  readonly clock: Clock
  /** Whether the call re-enters a lease that is already held. */
  readonly nested?: boolean | undefined
  /** The parent of a sub-call, or `background` if no caller waits for this call. */
  readonly parent?: Call | 'background' | undefined
}

/**
 * The base class of every call that may wait. It has a deadline, and its signal or `close` can interrupt it.
 */
export abstract class Call<O extends CallOptions = CallOptions> extends Interrupt implements ListNode<Call> {
  previous: Call | undefined = undefined
  next: Call | undefined = undefined
  /** The name of the object, as the caller gave it. */
  readonly displayName: string
  readonly options: O
  readonly startedMs: number
  /** The monotonic time at which `waitTime` runs out. */
  readonly deadlineMs: number
  /**
   * The parent of a sub-call. Only the parent publishes events and counts as waiting. A background call is
   * its own parent.
   */
  readonly parent: Call | undefined
  /** Whether the call re-enters a held lease. `close` does not interrupt a nested call. */
  nested: boolean
  /** The call site, if it was captured. */
  site: CallSite | undefined = undefined
  /** Whether the call has ended, with or without success. */
  ended = false
  /**
   * A lower bound for the waiting time that the next attempt reports to the engine. It lets the call bypass a
   * reservation that this process made for another caller.
   */
  inheritedWaitMs = 0
  readonly #clock: Clock
  readonly #signal: AbortSignal | undefined
  readonly #onAbort: (() => void) | undefined
  #handle: { readonly id: number } | undefined = undefined
  #warned = false
  #selfWaitChecked = false
  #waitEventTaken = false
  /**
   * The required and actual acknowledgement counts of the last attempt that too few replicas confirmed.
   * Cleared by the next reply.
   */
  #shortfall: ReplicaShortfall | undefined = undefined
  /** The latest error with a `cause` since the engine last answered. */
  #lastFailure: EngineError | undefined = undefined
  #endListeners: (() => void)[] | undefined = undefined

  constructor(displayName: string, options: O, { clock, nested = false, parent }: CallContext) {
    super()
    this.displayName = displayName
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
      // Programs often share one signal among all calls. Each call removes its listener, so disable Node's
      // listener leak warning.
      if (signal instanceof EventTarget) setMaxListeners(0, signal)
      signal.addEventListener('abort', this.#onAbort, { once: true })
    }
  }

  /** The type of the awaited object, as named in events. */
  abstract get type(): ObjectType

  /** The kind of the awaited object, as named in messages. */
  abstract get objectKind(): 'lock' | 'semaphore' | 'latch'

  /** Whether an attempt may have been applied without a reply, or may still be in flight. */
  abstract get outcomeUnknown(): boolean

  /** Sets {@link Call.inheritedWaitMs}; 0 clears it. */
  inheritWait(ms: number): void {
    this.inheritedWaitMs = ms
  }

  /** Identifies the call in events. The call itself has cycles and internal state, so it cannot be logged. */
  get handle(): object {
    return (this.#handle ??= { id: ++lastCallId })
  }

  /**
   * Whether the caller is inside a lease of the same lock. If so, the call site is always captured, for use
   * in warnings.
   */
  get insideLease(): boolean {
    return this.nested
  }

  /**
   * Turns a nested call into an ordinary one that competes for the lock, because its outer lease has ended.
   */
  unnest(): void {
    this.nested = false
  }

  /** Records the call site. */
  calledAt(site: CallSite): void {
    this.site = site
  }

  /** Whether to publish the `wait` event. Returns true at most once, and never after the call has ended. */
  takeWaitEvent(): boolean {
    if (this.#waitEventTaken || this.ended) return false
    this.#waitEventTaken = true
    return true
  }

  /** Whether the call is expected to wait indefinitely, and so gets no long-wait warning. */
  get waitsIndefinitely(): boolean {
    return false
  }

  /** Describes what blocks the call, as a phrase that follows the object's name in a warning. */
  describeBlocker(runtime: { readonly commands: Commands }): Promise<string> {
    return Promise.resolve(`is not available (${runtime.commands.engine.name})`)
  }

  /**
   * Whether the call cannot succeed because a client that it needs is closed. `closed` says whether the
   * client of the call's own `Holdfast` is closed.
   */
  isBlockedByClosedClient(closed: boolean): boolean {
    return closed
  }

  /** Whether a warning has already reported what blocks this call. */
  get warned(): boolean {
    return this.#warned
  }

  /** Whether the call has already been checked for waiting on itself. */
  get selfWaitChecked(): boolean {
    return this.#selfWaitChecked
  }

  /** Whether to run the self-wait check now. True at most once, after the call has waited `afterMs`. */
  takeSelfWaitCheck(afterMs: number): boolean {
    if (this.#selfWaitChecked || this.waitedMs < afterMs) return false
    this.#selfWaitChecked = true
    return true
  }

  /** Records that a warning has reported what blocks this call. */
  markWarned(): void {
    this.#warned = true
  }

  /** Milliseconds since the call started. */
  get waitedMs(): number {
    return this.#clock.now() - this.startedMs
  }

  /** Milliseconds until `waitTime` runs out. */
  get remainingMs(): number {
    return this.deadlineMs - this.#clock.now()
  }

  /** Whether `waitTime` has run out. */
  get overdue(): boolean {
    return this.#clock.now() >= this.deadlineMs
  }

  /** The deadline for an attempt that starts now. */
  attemptDeadline(commandTimeoutMs: number, nowMs: number = this.#clock.now()): number {
    const { waitTimeMs } = this.options
    const timeoutAtMs = nowMs + commandTimeoutMs
    if (waitTimeMs === 0) return this.startedMs + commandTimeoutMs
    return Math.min(
      timeoutAtMs,
      this.startedMs + Math.max(waitTimeMs, Math.min(commandTimeoutMs, FIRST_ATTEMPT_MS)),
    )
  }

  /** Releases the grant and returns true if the call was interrupted in the tick in which it succeeded. */
  releaseIfInterrupted(grant: { release(): Promise<unknown> }): boolean {
    if (this.fired) void grant.release()
    return this.fired
  }

  /** Records that the engine replied to an attempt, so that earlier failures are no longer reported. */
  attemptAnswered(): void {
    this.#shortfall = undefined
    this.#lastFailure = undefined
  }

  /**
   * Records why an attempt failed. The cause is reported later if the last attempt times out without a cause
   * of its own.
   */
  attemptFailed(error: unknown): void {
    if (!(error instanceof EngineError)) return
    if (error.shortfall !== undefined) this.#shortfall = error.shortfall
    if (error.cause !== undefined) this.#lastFailure = error
  }

  /** Converts the last attempt's error to the one that the caller sees. An abort reason takes precedence. */
  toCallerError(error: unknown): unknown {
    if (this.fired) return this.reason
    if (!(error instanceof EngineError)) return error
    const { kind } = error
    const earlierFailure = error.cause === undefined ? this.#lastFailure : undefined
    const message =
      earlierFailure === undefined
        ? error.message
        : `${error.message}; before that: ${earlierFailure.message}`
    // The last attempt may not have been sent; what matters is whether any attempt may have been applied.
    const outcome = this.outcomeUnknown ? 'unknown' : error.outcome
    const shortfall = kind === 'unavailable' ? (error.shortfall ?? this.#shortfall) : error.shortfall
    const { cause } = earlierFailure ?? error
    return toUnavailableError(
      new EngineError(message, { kind, outcome, cause, shortfall }),
      this.displayName,
      this.noun,
    )
  }

  /** {@link objectKind}, capitalized for the start of a message. */
  get noun(): string {
    return this.objectKind.charAt(0).toUpperCase() + this.objectKind.slice(1)
  }

  /** Calls `listener` when the call ends, whatever its outcome. */
  onceEnded(listener: () => void): void {
    this.#endListeners ??= []
    this.#endListeners.push(listener)
  }

  /** Ends the call, and stops listening to the caller's signal. */
  end(): void {
    this.ended = true
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener('abort', this.#onAbort)
    if (this.#endListeners !== undefined) for (const listener of this.#endListeners.splice(0)) listener()
  }
}
