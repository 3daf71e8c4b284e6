import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { RetryDelays } from '../commands/retry.js'
import { isRetryable } from '../commands/failures.js'

/** An attempt that the end of `waitTime` cut off within this time says nothing about the server. */
export const UNRESPONSIVE_AFTER_MS = 500

/** Why a queued caller is woken: it is its turn, or the outage has lasted too long to keep waiting. */
export type WakeReason = 'turn' | 'give-up'

type OutageDependencies = Pick<CallRuntime, 'clock' | 'settings'>

/** An attempt that the engine did not serve. */
export interface FailedAttempt<E = unknown> {
  readonly call: Call
  readonly error: E
  /** When the attempt began. */
  readonly startedAtMs: number
}

/**
 * The outage state that a queue's callers share: when and why the engine stopped serving, how long to back
 * off, and when to give up. A call's own `waitTime` running out does not count as an engine failure.
 */
export class Outage<E = unknown> {
  readonly #runtime: OutageDependencies
  readonly #backoff = new RetryDelays()
  #hasReplied = false
  #error: E | undefined = undefined
  #sinceMs: number | undefined = undefined

  constructor(runtime: OutageDependencies) {
    this.#runtime = runtime
  }

  /** The error of the last attempt; undefined if it was answered. */
  get error(): E | undefined {
    return this.#error
  }

  /** When the current run of failed attempts began; undefined if the last attempt was served. */
  get sinceMs(): number | undefined {
    return this.#sinceMs
  }

  /** Whether any attempt has been served, or has failed. */
  get hasOutcome(): boolean {
    return this.#hasReplied || this.#error !== undefined
  }

  /** Records a reply, and resets the back-off. */
  recordReply(): void {
    this.endOutage()
    this.#backoff.restart()
  }

  /** Records a reply that was of no use. The outage is over, but the back-off keeps growing. */
  endOutage(): void {
    this.#hasReplied = true
    this.#error = undefined
    this.#sinceMs = undefined
  }

  /** Records a failed attempt that began at `sinceMs`. */
  recordFailure(error: E, startedAtMs: number): void {
    this.#error = error
    this.#sinceMs ??= startedAtMs
  }

  /**
   * Decides whether a call tries again after a failed attempt. `onOutage` is called if the failure counts
   * against the engine.
   * @throws the attempt's error, if another attempt is of no use or the call has run out of patience
   */
  handleFailure({ call, error, startedAtMs }: FailedAttempt<E>, onOutage?: () => void): void {
    throwIfFinal(call, error)
    if (this.wasCutShort(call, startedAtMs)) return
    this.recordFailure(error, startedAtMs)
    onOutage?.()
    if (this.shouldGiveUp(call)) throw error as unknown
  }

  /**
   * Called when a call's wait has ended. Returns normally if the object was merely busy.
   * @throws the abort reason, or the error of the last attempt
   */
  throwIfFailed(call: Call): void {
    if (call.fired) throw call.reason
    if (this.#error !== undefined) throw this.#error as unknown
  }

  /** Whether the call's own `waitTime` cut the attempt short, in which case the failure is not recorded. */
  wasCutShort(call: Call, startedAtMs: number): boolean {
    const { clock, settings } = this.#runtime
    return (
      this.#hasReplied &&
      call.overdue &&
      clock.now() - startedAtMs < Math.min(UNRESPONSIVE_AFTER_MS, settings.commandTimeout)
    )
  }

  /** The next back-off pause: longer each time, with jitter so that processes do not retry together. */
  nextBackoffMs(): number {
    return this.#backoff.next() * (0.75 + Math.random() / 2)
  }

  /**
   * Whether a call without a time limit should give up. Sleeping calls are checked too, because waiting for
   * their turns would add one time-out each.
   */
  readonly shouldGiveUp = (call: Call): boolean => this.remainingGraceMs(call) <= 0

  /** How much longer a call goes on trying to reach the engine; `Infinity`: until its own end. */
  remainingGraceMs({ options, startedMs }: Call): number {
    const { clock, settings } = this.#runtime
    if (this.#sinceMs === undefined || options.waitTimeMs !== Infinity) return Infinity
    return Math.max(this.#sinceMs, startedMs) + settings.unavailableAfter - clock.now()
  }
}

/** @throws the error of an attempt, if the call was ended or another attempt would fail alike */
export function throwIfFinal(call: Call, error: unknown): void {
  if (call.fired || !isRetryable(error)) throw error
}
