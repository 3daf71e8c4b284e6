import { EngineError } from '../engine/engine.ts'
import type { ReplyOf, TickOperation, WrongTypeReply } from '../engine/operations.ts'
import { ClosedError, WrongTypeError } from '../errors.ts'
import type { CallRuntime } from '../lease/commands/call-runtime.ts'
import { FailureStreak } from '../lease/commands/failure-streak.ts'
import { isRetryable, isTransient, toEngineError, toUnavailableError } from '../lease/commands/failures.ts'
import { RetriedRequest } from '../lease/commands/request.ts'
import { retry } from '../lease/commands/retry.ts'
import type { Target } from '../lease/targets/target.ts'
import type { StartWait } from './start-wait.ts'

/** Sends one call's operations on a job's records. All of them are safe to repeat. */
export class JobStore {
  readonly runtime: CallRuntime
  /** The job's lock, after which its records are named. */
  readonly job: Target
  /** How long an operation is retried. It is at least one `commandTimeout`. */
  readonly retryMs: number
  /** Reports a step that is retried for long. */
  readonly #failures: FailureStreak
  /** Set for the steps that the job's start depends on, which may be retried for longer. */
  readonly #wait: StartWait | undefined
  #hasChanges = false

  constructor(
    runtime: CallRuntime,
    job: Target,
    { retryMs = 0, wait }: { readonly retryMs?: number; readonly wait?: StartWait } = {},
  ) {
    this.runtime = runtime
    this.job = job
    this.retryMs = Math.max(retryMs, runtime.commands.timeoutMs)
    this.#failures = new FailureStreak(runtime, job.displayName)
    this.#wait = wait
  }

  /** @throws UnavailableError, ReplicationError, WrongTypeError, ClosedError */
  async send<O extends TickOperation>(operation: O): Promise<Exclude<ReplyOf<O>, WrongTypeReply>> {
    const { runtime, job } = this
    const { deadlineMs, follow } = this.#beginStep()
    const request = new RetriedRequest(
      runtime,
      (delivery, options) => follow(() => runtime.commands.send(operation, delivery, options)),
      true,
    )
    const isWrite = !operation.op.endsWith('.inspect')
    const reply = await request.sendUntil(deadlineMs, true).catch((error: unknown) => {
      const { message, kind, cause, shortfall } = toEngineError(error)
      // Any attempt may have been applied, even if the last one was never sent.
      const isUnanswered = isWrite && request.outcomeUnknown
      if ((runtime.closed || cause instanceof ClosedError) && !isUnanswered)
        throw new ClosedError(job.displayName)
      const outcome = isUnanswered || this.#hasChanges ? 'unknown' : 'not-applied'
      throw toUnavailableError(
        new EngineError(message, { kind, outcome, cause, shortfall }),
        job.displayName,
        'Job',
      )
    })
    this.#hasChanges ||= isWrite && (reply.outcome === 'granted' || request.outcomeUnknown)
    if (reply.outcome === 'wrongType') throw this.wrongTypeError(operation.name)
    return reply as Exclude<ReplyOf<O>, WrongTypeReply>
  }

  /** Retries a step on the job's lock for as long as an operation, or until `close()` is called. */
  retry<T>(attempt: () => Promise<T>): Promise<T> {
    const { runtime } = this
    const { deadlineMs, follow } = this.#beginStep()
    return retry(runtime.commands, {
      attempt: () => follow(attempt),
      deadlineMs,
      shouldRetry: (error) => !runtime.closing && (isRetryable(error) || isTransient(error)),
      keepAlive: true,
    })
  }

  /** Returns the error for a record's name that holds other data. */
  wrongTypeError(name: string): WrongTypeError {
    return new WrongTypeError(this.job.displayName, name, "a job's last tick or run")
  }

  #beginStep(): {
    readonly deadlineMs: number
    readonly follow: <T>(attempt: () => Promise<T>) => Promise<T>
  } {
    const wait = this.#wait
    const endMs = this.runtime.clock.now() + this.retryMs
    return {
      deadlineMs: Math.max(endMs, wait?.untilMs ?? endMs),
      follow: (attempt) => this.#failures.follow(() => wait?.follow(attempt, endMs) ?? attempt()),
    }
  }
}
