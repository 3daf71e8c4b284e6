import { isError } from '../../../../util/errors.js'

/** Names of valkey-glide for what servers answer, and the servers' own words. */
const CODES: ReadonlyMap<string, string> = new Map([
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
const NAMED = /^An error was signalled by the server: - (\w+): /
const CODED = /^([A-Z][A-Z0-9]*): /
/** What it puts behind words of its own. */
const KIND = /- [A-Z]\w+$/
const FROM_SERVERS: ReadonlySet<string> = new Set(['RequestError', 'ExecAbortError'])
const OF_THE_LINK: ReadonlySet<string> = new Set(['TimeoutError', 'ConnectionError', 'CircuitBreakerError'])

/** What an error of valkey-glide says: an error reply in the server's own words; undefined for errors of others. */
export function glideText({ name, message }: Error): string | undefined {
  if (!FROM_SERVERS.has(name)) return name === 'CircuitBreakerError' ? message.replace(KIND, '') : undefined
  const [start, kind] = NAMED.exec(message) ?? []
  if (start !== undefined && kind !== undefined)
    return `${CODES.get(kind) ?? 'ERR'} ${message.slice(start.length)}`
  return CODED.test(message) ? message.replace(CODED, '$1 ') : message.replace(KIND, '')
}

/** Whether a command of valkey-glide failed because of the link: it broke, no answer came in time, or the library expects that. */
export function isLinkTrouble(error: unknown): boolean {
  return isError(error) && OF_THE_LINK.has(error.name)
}

/** Whether valkey-glide got no answer in its own time, or only ones after which it asked again by itself. */
export function isTimeout(error: unknown): boolean {
  return isError(error) && error.name === 'TimeoutError'
}
