import { diagnose, warn } from '../../diagnostics.ts'
import { isError } from '../../util/errors.ts'
import type { CallRuntime } from './call-runtime.ts'
import { isRetryable, isTransient } from './failures.ts'

/** Follows the attempts that fail in a row while somebody waits, and warns once when they have lasted for `longWait`. */
export class FailureStreak {
  readonly #runtime: Pick<CallRuntime, 'clock' | 'settings'>
  readonly #name: string
  #sinceMs: number | undefined
  #lastAtMs = 0
  #lastMessage = ''
  #hasWarned = false

  constructor(runtime: Pick<CallRuntime, 'clock' | 'settings'>, displayName: string) {
    this.#runtime = runtime
    this.#name = displayName
  }

  /** When the last attempt failed. */
  get lastAtMs(): number {
    return this.#lastAtMs
  }

  /** Ignores an error that is not retried, because the caller receives it. */
  record(error: unknown, startedAtMs: number): void {
    if (!isError(error) || !(isRetryable(error) || isTransient(error))) return
    this.#sinceMs ??= startedAtMs
    this.#lastAtMs = this.#runtime.clock.now()
    this.#lastMessage = error.message
  }

  /** Records that another warning has given the cause. */
  markWarned(): void {
    this.#hasWarned = true
  }

  /** Returns whether it has warned. */
  warnIfDue(): boolean {
    const { longWait } = this.#runtime.settings
    const failedMs = this.#lastAtMs - (this.#sinceMs ?? Infinity)
    if (this.#hasWarned || longWait === 0 || failedMs < longWait) return false
    this.#hasWarned = true
    // The CLI tells this warning from that about a busy lock by its first words.
    const message = `Still trying: every attempt for '${this.#name}' has failed for ${String(Math.round(failedMs / 1_000))} s. The last error was: ${this.#lastMessage}`
    diagnose(this.#name, 'long-wait', message)
    warn('HOLDFAST_LONG_WAIT', message, this.#name)
    return true
  }

  /** Runs one attempt of a retry loop that the wait monitor does not see. A success ends the streak. */
  async follow<T>(attempt: () => Promise<T>): Promise<T> {
    const startedAtMs = this.#runtime.clock.now()
    try {
      const result = await attempt()
      this.#sinceMs = undefined
      this.#hasWarned = false
      return result
    } catch (error) {
      this.record(error, startedAtMs)
      this.warnIfDue()
      throw error
    }
  }
}
