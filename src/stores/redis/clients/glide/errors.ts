import { isError } from '../../../../util/errors.ts'

/** Maps valkey-glide's names for error replies back to the codes that the server sent. */
const REPLY_CODES: ReadonlyMap<string, string> = new Map([
  ['ResponseError', 'ERR'],
  ['NoScriptError', 'NOSCRIPT'],
  ['BusyLoadingError', 'LOADING'],
  ['ReadOnly', 'READONLY'],
  ['MasterDown', 'MASTERDOWN'],
  ['ClusterDown', 'CLUSTERDOWN'],
  ['TryAgain', 'TRYAGAIN'],
  ['CrossSlot', 'CROSSSLOT'],
  ['Moved', 'MOVED'],
  ['Ask', 'ASK'],
  ['NotBusy', 'NOTBUSY'],
  ['PermissionDenied', 'NOPERM'],
  ['ExecAbortError', 'EXECABORT'],
])
const ERROR_NAME_PREFIX = /^An error was signalled by the server: - (\w+): /
const ERROR_CODE_PREFIX = /^([A-Z][A-Z0-9]*): /
/** Matches the error kind that valkey-glide appends to its own messages. */
const KIND_SUFFIX = /- [A-Z]\w+$/
const SERVER_ERROR_NAMES: ReadonlySet<string> = new Set(['RequestError', 'ExecAbortError'])
const CONNECTION_ERROR_NAMES: ReadonlySet<string> = new Set([
  'TimeoutError',
  'ConnectionError',
  'CircuitBreakerError',
])

/**
 * Returns the message of a valkey-glide request or circuit breaker error, with error replies restored to the
 * server's wording. Returns undefined for any other error.
 */
export function glideErrorMessage({ name, message }: Error): string | undefined {
  if (!SERVER_ERROR_NAMES.has(name))
    return name === 'CircuitBreakerError' ? message.replace(KIND_SUFFIX, '') : undefined
  const [start, kind] = ERROR_NAME_PREFIX.exec(message) ?? []
  if (start !== undefined && kind !== undefined)
    return `${REPLY_CODES.get(kind) ?? 'ERR'} ${message.slice(start.length)}`
  return ERROR_CODE_PREFIX.test(message)
    ? message.replace(ERROR_CODE_PREFIX, '$1 ')
    : message.replace(KIND_SUFFIX, '')
}

/**
 * Whether a valkey-glide command failed because of a broken connection, a timeout or an open circuit breaker.
 */
export function isConnectionError(error: unknown): boolean {
  return isError(error) && CONNECTION_ERROR_NAMES.has(error.name)
}

/**
 * Whether valkey-glide's request timeout expired, either without a reply or while the library was retrying.
 */
export function isTimeout(error: unknown): boolean {
  return isError(error) && error.name === 'TimeoutError'
}
