import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { RetryPauses } from '../commands/retry.js'
import { worthRetrying } from '../commands/trouble.js'

/** An attempt that the end of `waitTime` cut off within this time says nothing about the server. */
export const SILENT_MS = 500

/** Why a caller in a queue goes on: it is its turn, or no server will serve it. */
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
 * What the callers of one queue know of an engine that does not serve them: since when, why, how long to leave it alone, and
 * when to give up. The end of a call's own `waitTime` is no trouble of the engine's.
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

  /** What the last attempt failed with; undefined: it was answered. */
  get error(): E | undefined {
    return this.#error
  }

  /** When the first of the attempts began that were not served; undefined: the last one was. */
  get sinceMs(): number | undefined {
    return this.#sinceMs
  }

  /** Whether any attempt has been served, or has failed. */
  get known(): boolean {
    return this.#served || this.#error !== undefined
  }

  /** The engine has answered, and may be asked again at once. */
  served(): void {
    this.servedInVain()
    this.#pauses.restart()
  }

  /** The engine has answered, though nothing came of it: the next pause is longer all the same. */
  servedInVain(): void {
    this.#served = true
    this.#error = undefined
    this.#sinceMs = undefined
  }

  /** An attempt that was begun at `sinceMs` was not served. */
  note(error: E, sinceMs: number): void {
    this.#error = error
    this.#sinceMs ??= sinceMs
  }

  /**
   * Decides whether a call tries again after a failed attempt. `onOutage` is called if the failure counts against the engine.
   * @throws the attempt's error, if another attempt is of no use or the call has run out of patience
   */
  judge({ call, error, sinceMs }: FailedAttempt<E>, onOutage?: () => void): void {
    throwIfFinal(call, error)
    if (this.cutShort(call, sinceMs)) return
    this.note(error, sinceMs)
    onOutage?.()
    if (this.isHopeless(call)) throw error as unknown
  }

  /** A call's waiting is over: the last cause decides. Returns if the object was only busy. @throws the abort's reason, or the last error */
  throwLastCause(call: Call): void {
    if (call.fired) throw call.reason
    if (this.#error !== undefined) throw this.#error as unknown
  }

  /** Whether the end of its own `waitTime` cut an attempt of a call short: what was known of the engine before counts. */
  cutShort(call: Call, sinceMs: number): boolean {
    const { clock, settings } = this.#runtime
    return (
      this.#served && call.overdue && clock.now() - sinceMs < Math.min(SILENT_MS, settings.commandTimeout)
    )
  }

  /** How long to leave the engine alone: longer each time, and not the same for all processes. */
  nextPause(): number {
    return this.#pauses.next() * (0.75 + Math.random() / 2)
  }

  /** Whether a call without a time limit gives up. Those that sleep are asked, too: each turn would cost them one more time-out. */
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
