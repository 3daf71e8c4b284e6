import { EngineError, type EngineErrorKind } from '../../../engine/engine.js'
import { hasCode, ZooKeeperError, type ZooKeeperErrorCode } from '../clients/errors.js'

/** What another try may mend. */
const RETRYABLE_CODES: ReadonlySet<ZooKeeperErrorCode> = new Set<ZooKeeperErrorCode>([
  'ConnectionLoss',
  'SessionExpired',
])

/** The error for those who know no store. An answer that only means something within a recipe has to be dealt with before. */
export function toEngineError(error: unknown): EngineError {
  if (!(error instanceof ZooKeeperError)) throw error
  const { message, code } = error
  const kind: EngineErrorKind =
    code === 'Closed' ? 'closed' : RETRYABLE_CODES.has(code) ? 'unavailable' : 'refused'
  // What a session that is over may have done ends with it.
  const outcome = code === 'SessionExpired' ? 'not-applied' : error.outcome
  return new EngineError(message, { kind, outcome, cause: error })
}

/** Resolves to undefined for these error codes; rejects with {@link EngineError} for any other error. */
export async function ignoreCodes<T>(
  codes: ZooKeeperErrorCode | readonly ZooKeeperErrorCode[],
  work: Promise<T>,
): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    if (hasCode(error, ...[codes].flat())) return undefined
    throw toEngineError(error)
  }
}

/** Awaits `work`, and turns the client's errors into {@link EngineError}. */
export async function withEngineErrors<T>(work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    throw toEngineError(error)
  }
}

/** What was written is there, whatever became of the list that was asked for behind it. */
export function rethrowAsUnknownOutcome(error: unknown): never {
  if (!(error instanceof ZooKeeperError)) throw error
  throw new ZooKeeperError(error.code, error.message, { outcome: 'unknown', cause: error.cause })
}
