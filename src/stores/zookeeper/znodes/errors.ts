import { EngineError, type EngineErrorKind } from '../../../engine/engine.ts'
import { hasCode, ZooKeeperError, type ZooKeeperErrorCode } from '../clients/errors.ts'

/** The errors that may go away on a retry. A refused first login is final, but it never reaches an engine. */
const RETRYABLE_CODES: ReadonlySet<ZooKeeperErrorCode> = new Set<ZooKeeperErrorCode>([
  'ConnectionLoss',
  'SessionExpired',
  'AuthFailed',
])

/**
 * Converts a {@link ZooKeeperError} to an {@link EngineError}, and rethrows any other error. The caller must
 * first handle the error codes that are normal for its request, such as `NoNode`.
 */
export function toEngineError(error: unknown): EngineError {
  if (!(error instanceof ZooKeeperError)) throw error
  const { message, code } = error
  const kind: EngineErrorKind =
    code === 'Closed' ? 'closed' : RETRYABLE_CODES.has(code) ? 'unavailable' : 'refused'
  // Treat a request in an expired session as not applied, because the server has deleted any ephemeral node
  // that the request created.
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

/**
 * Rethrows an error with the outcome `unknown`. Use it when a node was created, but a following read
 * failed. That outcome makes the caller search for the new node instead of leaving it behind.
 */
export function rethrowAsUnknownOutcome(error: unknown): never {
  if (!(error instanceof ZooKeeperError)) throw error
  throw new ZooKeeperError(error.code, error.message, { outcome: 'unknown', cause: error.cause })
}
