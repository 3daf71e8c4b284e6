import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { RetryPauses } from '../commands/retry.js'

/** An attempt that the end of `waitTime` cut off within this time says nothing about the server. */
export const SILENT_MS = 500

/** Why a caller in a queue goes on: it is its turn, or no server will serve it. */
export type Turn = 'mine' | 'hopeless'

type Judging = Pick<CallRuntime, 'clock' | 'settings'>

/**
 * What the callers of one queue know of an engine that does not serve them: since when, why, how long to leave it alone, and
 * when to give up. The end of a call's own `waitTime` is no trouble of the engine's.
 */
export class Outage {
  readonly #runtime: Judging
  readonly #pauses = new RetryPauses()
  #served = false
  #error: unknown = undefined
  #sinceMs: number | undefined = undefined

  constructor(runtime: Judging) {
    this.#runtime = runtime
  }

  /** What the last attempt failed with; undefined: it was answered. */
  get error(): unknown {
    return this.#error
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
  note(error: unknown, sinceMs: number): void {
    this.#error = error
    this.#sinceMs ??= sinceMs
  }

  /** Whether the end of its own `waitTime` cut an attempt of a call short: what was known of the engine before counts. */
  cutShort(call: Call, sinceMs: number): boolean {
    return this.#served && isCutShort(call, sinceMs, this.#runtime)
  }

  /** How long to leave the engine alone: longer each time, and not the same for all processes. */
  nextPause(): number {
    return this.#pauses.next() * (0.75 + Math.random() / 2)
  }

  /** Whether a call gives up, which has no time limit of its own. */
  isHopeless(call: Call): boolean {
    return this.patienceMs(call) <= 0
  }

  /** How much longer a call goes on. */
  patienceMs(call: Call): number {
    return this.#sinceMs === undefined ? Infinity : patienceMs(call, this.#sinceMs, this.#runtime)
  }
}

/** The end of `waitTime` cut an attempt short before it could mean anything: what was seen before counts. */
export function isCutShort(call: Call, sinceMs: number, { clock, settings }: Judging): boolean {
  return call.overdue && clock.now() - sinceMs < Math.min(SILENT_MS, settings.commandTimeout)
}

/** How much longer a call goes on trying to reach an engine that has not served since then; `Infinity`: until its own end. */
export function patienceMs(
  { options, startedMs }: Call,
  sinceMs: number,
  { clock, settings }: Judging,
): number {
  if (options.waitTimeMs !== Infinity) return Infinity
  return Math.max(sinceMs, startedMs) + settings.unavailableAfter - clock.now()
}
