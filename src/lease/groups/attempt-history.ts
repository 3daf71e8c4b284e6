import { UnavailableError } from '../../errors.js'
import { isTransient } from '../commands/failures.js'

/** A group reports the error of one attempt, which must not say `not-applied` if another may have been applied. */
export class AttemptHistory {
  #mayBeApplied = false

  record(error: unknown): void {
    this.#mayBeApplied ||= error instanceof UnavailableError && error.outcome === 'unknown'
  }

  toCallerError(error: Error): Error {
    if (!this.#mayBeApplied || !isTransient(error) || !(error instanceof UnavailableError)) return error
    return new UnavailableError(error.message, error.lock, { outcome: 'unknown', cause: error.cause })
  }
}
