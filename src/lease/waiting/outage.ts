import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { RetryPauses } from '../commands/retry.js'
import { worthRetrying } from '../commands/failures.js'

/** An attempt that the end of `waitTime` cut off within this time says nothing about the server. */
export const SILENT_MS = 500

/** Why a queued caller is woken: it is its turn, or the outage has lasted too long to keep waiting. */
export type Turn = 'mine' | 'hopeless'

type Judging = Pick<CallRuntime, 'clock' | 'settings'>

/** An attempt that the engine did not serve. */
export interface FailedAttempt<E = unknown> {
  readonly call: Call
  readonly error: E
  /** When the attempt began. */
  readonly sinceMs: number
}

/**
 * The outage state that a queue's callers share: when and why the engine stopped serving, how long to back
 * off, and when to give up. A call's own `waitTime` running out does not count as an engine failure.
 */
export class Outage<E = unknown> {
  readonly #runtime: Judging
  readonly #pauses = new RetryPauses()
  #served = false
  #error: E | undefined = undefined
  #sinceMs: number | undefined = undefined

  constructor(runtime: Judging) {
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
  get known(): boolean {
    return this.#served || this.#error !== undefined
  }

  /** Records a reply, and resets the back-off. */
  served(): void {
    this.servedInVain()
    this.#pauses.restart()
  }

  /** Records a reply that was of no use. The outage is over, but the back-off keeps growing. */
  servedInVain(): void {
    this.#served = true
    this.#error = undefined
    this.#sinceMs = undefined
  }

  /** Records a failed attempt that began at `sinceMs`. */
  note(error: E, sinceMs: number): void {
    this.#error = error
    this.#sinceMs ??= sinceMs
  }

  /**
   * Decides whether a call tries again after a failed attempt. `onOutage` is called if the failure counts
   * against the engine.
   * @throws the attempt's error, if another attempt is of no use or the call has run out of patience
   */
  judge({ call, error, sinceMs }: FailedAttempt<E>, onOutage?: () => void): void {
    throwIfFinal(call, error)
    if (this.cutShort(call, sinceMs)) return
    this.note(error, sinceMs)
    onOutage?.()
    if (this.isHopeless(call)) throw error as unknown
  }

  /**
   * Called when a call's wait has ended. Returns normally if the object was merely busy.
   * @throws the abort reason, or the error of the last attempt
   */
  throwLastCause(call: Call): void {
    if (call.fired) throw call.reason
    if (this.#error !== undefined) throw this.#error as unknown
  }

  /** Whether the call's own `waitTime` cut the attempt short, in which case the failure is not recorded. */
  cutShort(call: Call, sinceMs: number): boolean {
    const { clock, settings } = this.#runtime
    return (
      this.#served && call.overdue && clock.now() - sinceMs < Math.min(SILENT_MS, settings.commandTimeout)
    )
  }

  /** The next back-off pause: longer each time, with jitter so that processes do not retry together. */
  nextPause(): number {
    return this.#pauses.next() * (0.75 + Math.random() / 2)
  }

  /**
   * Whether a call without a time limit should give up. Sleeping calls are checked too, because waiting for
   * their turns would add one time-out each.
   */
  readonly isHopeless = (call: Call): boolean => this.patienceMs(call) <= 0

  /** How much longer a call goes on trying to reach the engine; `Infinity`: until its own end. */
  patienceMs({ options, startedMs }: Call): number {
    const { clock, settings } = this.#runtime
    if (this.#sinceMs === undefined || options.waitTimeMs !== Infinity) return Infinity
    return Math.max(this.#sinceMs, startedMs) + settings.unavailableAfter - clock.now()
  }
}

/** @throws the error of an attempt, if the call was ended or another attempt would fail alike */
export function throwIfFinal(call: Call, error: unknown): void {
  if (call.fired || !worthRetrying(error)) throw error
}
