import { warn } from '../diagnostics.ts'
import { toUnavailableError, withEndpoint } from '../lease/commands/failures.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { abortReason } from '../util/errors.ts'
import { PeriodicCheck } from '../util/periodic-check.ts'
import { listenForAbort } from '../util/signals.ts'

const CHECK_INTERVAL_MS = 1_000
const GIVE_UP_AFTER_MS = 60_000

/**
 * Follows refused logins for a standby or an observer. Both wait through outages without a limit, so a rotated
 * password would otherwise go unnoticed.
 */
export class LoginWatch {
  readonly #runtime: LockRuntime
  readonly #name: string
  #refusedSinceMs: number | undefined
  #lastCause: unknown

  constructor(runtime: LockRuntime, name: string) {
    this.#runtime = runtime
    this.#name = name
  }

  /**
   * Warns when the store begins to refuse logins, and returns whether it refuses them.
   * @throws UnavailableError once a database has refused them for a minute, so that the program can restart
   */
  check(): boolean {
    const { clock, commands } = this.#runtime
    const refusal = commands.engine.refusedLogin
    if (refusal === undefined) {
      this.#refusedSinceMs = undefined
      return false
    }
    const error = toUnavailableError(withEndpoint(refusal, commands.engine), this.#name)
    const givesUp = refusal.kind === 'refused'
    if (this.#refusedSinceMs === undefined) {
      this.#refusedSinceMs = clock.now()
      const message = `${error.message}. Holdfast keeps trying to log in${givesUp ? ' for a minute' : ''}. If the password has changed, restart this process with the new one.`
      warn('HOLDFAST_LOGIN_REFUSED', message, this.#name)
    }
    // Between two logins, the store repeats the last refusal, which may be outdated.
    const isNew = refusal.cause !== this.#lastCause
    this.#lastCause = refusal.cause
    if (givesUp && isNew && clock.now() - this.#refusedSinceMs >= GIVE_UP_AFTER_MS) throw error
    return true
  }

  /** Runs `wait` with a signal that follows `signal`, and also aborts with the error of {@link check}. */
  async during<T>(signal: AbortSignal | undefined, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController()
    const checks = new PeriodicCheck(this.#runtime.clock, CHECK_INTERVAL_MS, () => {
      try {
        if (this.check()) this.#runtime.waitMonitor.markFailuresWarned(this.#name)
      } catch (error) {
        controller.abort(error)
      }
      return true
    })
    const onAbort = (): void => controller.abort(signal && abortReason(signal))
    if (signal?.aborted === true) onAbort()
    const stopListening = signal && listenForAbort(signal, onAbort)
    checks.start()
    try {
      return await wait(controller.signal)
    } finally {
      checks.close()
      stopListening?.()
    }
  }
}
