import { isError } from '../../../../util/errors.js'

/** Names of valkey-glide for what servers answer, and the servers' own words. */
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
const NAMED_REPLY = /^An error was signalled by the server: - (\w+): /
const CODED_REPLY = /^([A-Z][A-Z0-9]*): /
/** What it puts behind words of its own. */
const KIND_SUFFIX = /- [A-Z]\w+$/
const SERVER_ERROR_NAMES: ReadonlySet<string> = new Set(['RequestError', 'ExecAbortError'])
const CONNECTION_ERROR_NAMES: ReadonlySet<string> = new Set([
  'TimeoutError',
  'ConnectionError',
  'CircuitBreakerError',
])

/** What an error of valkey-glide says: an error reply in the server's own words; undefined for errors of others. */
export function glideErrorMessage({ name, message }: Error): string | undefined {
  if (!SERVER_ERROR_NAMES.has(name))
    return name === 'CircuitBreakerError' ? message.replace(KIND_SUFFIX, '') : undefined
  const [start, kind] = NAMED_REPLY.exec(message) ?? []
  if (start !== undefined && kind !== undefined)
    return `${REPLY_CODES.get(kind) ?? 'ERR'} ${message.slice(start.length)}`
  return CODED_REPLY.test(message) ? message.replace(CODED_REPLY, '$1 ') : message.replace(KIND_SUFFIX, '')
}

/** Whether a command of valkey-glide failed because of the link: it broke, no answer came in time, or the library expects that. */
export function isConnectionError(error: unknown): boolean {
  return isError(error) && CONNECTION_ERROR_NAMES.has(error.name)
}

/** Whether valkey-glide got no answer in its own time, or only ones after which it asked again by itself. */
export function isTimeout(error: unknown): boolean {
  return isError(error) && error.name === 'TimeoutError'
}
