import { EngineError } from '../engine/engine.js'
import type { ReplyOf, TickOperation, WrongTypeReply } from '../engine/operations.js'
import { ClosedError, WrongTypeError } from '../errors.js'
import type { CallRuntime } from '../lease/commands/call-runtime.js'
import { FailureStreak } from '../lease/commands/failure-streak.js'
import { toEngineError, toUnavailableError } from '../lease/commands/failures.js'
import { RetriedRequest } from '../lease/commands/request.js'
import type { Target } from '../lease/targets/target.js'

/** Sends one call's operations on a job's records. All of them are safe to repeat. */
export class JobStore {
  readonly runtime: CallRuntime
  /** The job's lock, after which its records are named. */
  readonly job: Target
  /** How long an operation is retried. It is at least one `commandTimeout`. */
  readonly retryMs: number
  /** Reports a step that is retried for long. */
  readonly failures: FailureStreak
  #hasChanges = false

  constructor(runtime: CallRuntime, job: Target, retryMs = 0) {
    this.runtime = runtime
    this.job = job
    this.retryMs = Math.max(retryMs, runtime.commands.timeoutMs)
    this.failures = new FailureStreak(runtime, job.displayName)
  }

  /** @throws UnavailableError, ReplicationError, WrongTypeError, ClosedError */
  async send<O extends TickOperation>(operation: O): Promise<Exclude<ReplyOf<O>, WrongTypeReply>> {
    const { runtime, job } = this
    const { clock, commands } = runtime
    const request = new RetriedRequest(
      runtime,
      (delivery, options) => this.failures.follow(() => commands.send(operation, delivery, options)),
      true,
    )
    const isWrite = !operation.op.endsWith('.inspect')
    const reply = await request.sendUntil(clock.now() + this.retryMs, true).catch((error: unknown) => {
      const { message, kind, cause, shortfall } = toEngineError(error)
      // Any attempt may have been applied, even if the last one was never sent.
      const isUnanswered = isWrite && request.outcomeUnknown
      if (runtime.closed && !isUnanswered) throw new ClosedError(job.displayName)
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

  /** Returns the error for a record's name that holds other data. */
  wrongTypeError(name: string): WrongTypeError {
    return new WrongTypeError(this.job.displayName, name, "a job's last tick or run")
  }
}
