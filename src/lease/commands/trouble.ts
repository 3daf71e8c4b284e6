/** What kept an operation from being answered, for those who try again and for callers. */
import { EngineError, type Engine } from '../../engine/engine.js'
import { QuorumError, ReplicationError, UnavailableError } from '../../errors.js'

/** Whether another attempt may succeed. */
export function worthRetrying(error: unknown): boolean {
  return error instanceof EngineError && error.kind === 'unavailable'
}

/** Whether the operation may have been executed although it failed. */
export function maybeApplied(error: unknown): boolean {
  return !(error instanceof EngineError) || error.outcome === 'unknown'
}

/** An error of the engine; a reply that no script gives is one, too: something between us and the server answers in its place. */
export function engineError(error: unknown): EngineError {
  if (error instanceof EngineError) return error
  const message = error instanceof Error ? error.message : String(error)
  return new EngineError(message, { kind: 'refused', outcome: 'unknown', cause: error })
}

/** The error of a call whose time ran out before the engine had answered anybody in its queue. */
export function neverAnswered(): EngineError {
  return new EngineError('No answer in time', { kind: 'unavailable', outcome: 'not-applied' })
}

/** Messages that end so say only that nothing came, or that nothing can. */
const WITHOUT_REASON = /in time$|never called$/

/** The same error with what its reader needs: the last known reason, where it tells none itself, and where the servers are. */
export function located(error: Error, { whereabouts }: Engine): Error {
  if (!(error instanceof EngineError) || whereabouts === undefined || error.kind === 'abandoned') return error
  const { address, trouble } = whereabouts
  const reason = WITHOUT_REASON.test(error.message) ? trouble : undefined
  const why = reason === undefined ? '' : `: ${reason.message}`
  const where = address === '' || (error.message + why).includes(address) ? '' : ` (${address})`
  const { kind, outcome, shortfall } = error
  return new EngineError(error.message + where + why, {
    kind,
    outcome,
    shortfall,
    cause: reason?.cause ?? reason ?? error.cause,
  })
}

/** Errors of callers after which another attempt is of no use. */
const refusals = new WeakSet()

/** Whether the engine refuses, and will refuse again. */
export function isRefusal(error: UnavailableError): boolean {
  return refusals.has(error)
}

/** What a caller is told when servers did not serve. */
export type ServerTrouble = UnavailableError | ReplicationError | QuorumError

/** Whether this is why servers did not serve. */
export function isServerTrouble(error: unknown): error is ServerTrouble {
  return (
    error instanceof UnavailableError || error instanceof ReplicationError || error instanceof QuorumError
  )
}

/** Whether servers did not serve, and may do so at another attempt. */
export function isTransient(error: unknown): error is ServerTrouble {
  return isServerTrouble(error) && !refusals.has(error)
}

/** Notes that another attempt is of no use. Returns the error. */
export function asRefusal<E extends Error>(error: E): E {
  refusals.add(error)
  return error
}

/** The error that a caller sees when the engine did not serve. */
export function unavailable(
  error: unknown,
  lock: string,
  what = 'Lock',
): UnavailableError | ReplicationError {
  const told = inWords(error, lock, what)
  return worthRetrying(error) ? told : asRefusal(told)
}

function inWords(error: unknown, lock: string, what: string): UnavailableError | ReplicationError {
  if (error instanceof EngineError && error.shortfall !== undefined)
    return new ReplicationError(lock, error.shortfall, error.cause)
  const outcome = maybeApplied(error) ? 'unknown' : 'not-applied'
  const why = error instanceof Error ? error.message : String(error)
  return new UnavailableError(`${what} '${lock}': ${why}`, lock, { outcome, cause: causeOf(error) })
}

function causeOf(error: unknown): unknown {
  return error instanceof EngineError ? (error.cause ?? error) : error
}
