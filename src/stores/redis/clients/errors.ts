import { isError } from '../../../util/errors.js'
import { glideErrorMessage } from './glide/errors.js'
import { withAdvice } from './shared/advice.js'
import { AdapterError, type AdapterErrorKind } from './adapter.js'

/** What is known about the way of a failed call. */
export interface FailedCall {
  /** The client's or server's error. */
  readonly error: unknown
  /** The server got the call at most once, over a link that did not break before the answer. */
  readonly sameConnection: boolean
  /** The client knows the slots of a cluster. */
  readonly cluster: boolean
}

const SUBSCRIBER_HINT = 'the connection is in subscriber mode; give Holdfast a client of its own'
const CLUSTER_HINT = 'the server is part of a cluster; give Holdfast a cluster client'
const QUEUED_HINT =
  'The command was put into an open MULTI of this connection; give Holdfast a client that nobody runs transactions on'

/** What valkey-glide says to a command while it has no connection; behind it comes why. */
const NOT_CONNECTED = /^Failed to create initial connections|^Standalone connect failed/

/** The code at the head of an error reply; clients' own messages begin differently. */
const REPLY_CODE = /^-?([A-Z]+) /
/** Servers before 7 wrap the error of a command in a script. */
const WRAPPED_CODE = /@user_script: ?\d+: -?([A-Z]+) /
const IN_SCRIPT = /user_script|Error running script|failure in script| script: [0-9a-f]{40}/
/** Where in which script it was, by a number that nobody else knows; before 7 in front, then behind. */
const SCRIPT_LOCATION =
  /^ERR Error running script \(.*?\): @user_script: ?\d+: -?(?=[A-Z]+ )| script: [0-9a-f]{40}, on @user_script:\d+\.?$/
/** Before the last answer that ioredis got, when it has asked a cluster often enough. */
const TOO_MANY_REDIRECTIONS = /^Too many Cluster redirections\. Last error: (?:\w*Error: )?/
/** A key that a script derives from others has gone to another node, or will: it works again when the whole slot is there. */
const SLOT_MIGRATING = /access a non local key|undeclared keys were accessed during rehashing/
/** What proxies and rented services say to commands that they do not pass on. */
const UNSUPPORTED = /unsupported|not supported|not allowed|disabled/i
const TOO_MANY_CLIENTS = /^ERR max number of clients/
const SUBSCRIBER_ONLY = /only \(P\|S\)SUBSCRIBE|only \(P\)SUBSCRIBE/

const RETRYABLE_CODES: ReadonlySet<string> = new Set([
  ...['LOADING', 'BUSY', 'READONLY', 'MASTERDOWN', 'OOM', 'MISCONF', 'NOREPLICAS'],
  ...['CLUSTERDOWN', 'TRYAGAIN', 'NOAUTH', 'WRONGPASS'],
])

/** They hold for every write of a script alike, the first one included: when they come, nothing was written. */
const REJECTED_BEFORE_WRITE: ReadonlySet<string> = new Set(['READONLY', 'OOM', 'MISCONF', 'NOREPLICAS'])

/** What clients say, in these words, when they refuse a command without having written it. */
const NEVER_SENT: ReadonlyMap<string, AdapterErrorKind> = new Map([
  // ioredis
  ["Stream isn't writeable and enableOfflineQueue options is false", 'connection'],
  ['Command cannot be queued during a connection handoff because enableOfflineQueue is false', 'connection'],
  ["Cluster isn't ready and enableOfflineQueue options is false", 'connection'],
  ['Connection in subscriber mode, only subscriber commands may be used', 'refused'],
  ["Connection is in monitoring mode, can't process commands.", 'refused'],
  // node-redis
  ['The client is closed', 'closed'],
  ['The client is offline', 'connection'],
  ['The command was aborted', 'connection'],
  ['The queue is full', 'connection'],
  // valkey-glide
  ['Unable to execute requests; the client is closed. Please create a new client.', 'closed'],
  ['Reached maximum inflight requests', 'connection'],
  ['Client circuit breaker is open - core unhealthy', 'connection'],
  ['write commands are not allowed in read-only mode', 'refused'],
])

/** The code of an error reply of the server (`NOSCRIPT`, `ERR` …); undefined for a client's own error. */
export function replyCode(error: unknown): string | undefined {
  const message = messageOf(error)
  const code = REPLY_CODE.exec(message)?.[1]
  return code === 'ERR' ? (WRAPPED_CODE.exec(message)?.[1] ?? code) : code
}

/** Whether ioredis has asked a cluster as often as it may, whatever the last answer was. */
export function isTooManyRedirections(error: unknown): boolean {
  return isError(error) && TOO_MANY_REDIRECTIONS.test(error.message)
}

/** Sorts the failure of a call. */
export function toAdapterError(call: FailedCall): AdapterError {
  if (call.error instanceof AdapterError) return call.error
  const code = replyCode(call.error)
  return code === undefined ? clientFailure(call.error) : serverFailure(code, call)
}

/**
 * Sorts why WAIT has no number to give. Refused for good is only who may not ask, and who asks a server or a proxy without
 * that command. All else, such as the answers of a primary that was demoted meanwhile, says nothing of what replicas have.
 */
export function toWaitError(call: FailedCall): AdapterError {
  const error = toAdapterError(call)
  const { message, kind, outcome, cause } = error
  if (
    kind !== 'refused' ||
    isPermissionError(message) ||
    isUnknownCommand(message) ||
    UNSUPPORTED.test(message)
  )
    return error
  return new AdapterError(message, { kind: 'unavailable', outcome, cause })
}

/** Whether an answer is about rights, and not about something else that went wrong. */
export function isPermissionError(message: string): boolean {
  return /NOPERM|no permissions/i.test(message)
}

/** Whether the server refused the password, or demanded one. Clients may wrap the reply in their own text. */
export function isLoginRefusal({ message }: Error): boolean {
  return /\b(WRONGPASS|NOAUTH)\b/.test(message)
}

/** Whether an answer is that there is no such command. */
export function isUnknownCommand(message: string): boolean {
  return /unknown (sub)?command/i.test(message)
}

/** The error for a reply of `QUEUED`. */
export function queuedInTransaction(): AdapterError {
  return new AdapterError(QUEUED_HINT, { kind: 'refused', outcome: 'unknown' })
}

/** The error for a call that was given up before it was sent. */
export function abandonedCall(sameConnection: boolean, cause?: unknown): AdapterError {
  const outcome = sameConnection ? 'not-applied' : 'unknown'
  return new AdapterError('The call was given up before it was sent', { kind: 'abandoned', outcome, cause })
}

/** The error for a node that the client has no link to: nothing was sent. */
export function noConnection(address: string): AdapterError {
  return new AdapterError(`There is no link to ${address}`, { kind: 'connection', outcome: 'not-applied' })
}

/** The error for a subscriber that is closed. */
export function subscriberClosed(): AdapterError {
  return new AdapterError('The subscriber is closed', { kind: 'closed', outcome: 'not-applied' })
}

function clientFailure(error: unknown): AdapterError {
  const original = messageOf(error)
  const message = NOT_CONNECTED.test(original) ? withAdvice(original.trim()) : original
  const kind = NEVER_SENT.get(message)
  if (kind !== undefined) return new AdapterError(message, { kind, outcome: 'not-applied', cause: error })
  return new AdapterError(message === '' ? 'The client gave the command up' : message, {
    kind: 'connection',
    outcome: 'unknown',
    cause: error,
  })
}

function serverFailure(code: string, { error, sameConnection, cluster }: FailedCall): AdapterError {
  const message = messageOf(error)
  const mayHaveWritten = IN_SCRIPT.test(message) && !REJECTED_BEFORE_WRITE.has(code)
  const outcome = sameConnection && !mayHaveWritten ? 'not-applied' : 'unknown'
  return new AdapterError(withHint(code, message.replace(SCRIPT_LOCATION, ''), cluster), {
    kind: kindOf(code, message, cluster),
    outcome,
    cause: error,
  })
}

function kindOf(code: string, message: string, cluster: boolean): AdapterErrorKind {
  if (code === 'WRONGTYPE') return 'wrong-type'
  if (RETRYABLE_CODES.has(code) || TOO_MANY_CLIENTS.test(message)) return 'unavailable'
  return cluster && (isRedirection(code) || SLOT_MIGRATING.test(message)) ? 'unavailable' : 'refused'
}

function withHint(code: string, message: string, cluster: boolean): string {
  if (SUBSCRIBER_ONLY.test(message)) return `${message} (${SUBSCRIBER_HINT})`
  if (code === 'NOAUTH' || code === 'WRONGPASS') return withAdvice(message)
  return !cluster && isRedirection(code) ? `${message} (${CLUSTER_HINT})` : message
}

function isRedirection(code: string): boolean {
  return code === 'MOVED' || code === 'ASK'
}

function messageOf(error: unknown): string {
  const message = isError(error) ? (glideErrorMessage(error) ?? error.message) : String(error)
  return message.replace(TOO_MANY_REDIRECTIONS, '')
}

/** What one node of several said, where a client has that beside its own words: ioredis of a cluster, node-redis in an event. */
export function nodeErrorOf(error: unknown): unknown {
  if (typeof error !== 'object' || error === null) return undefined
  return Reflect.get(error, isError(error) ? 'lastNodeError' : 'error')
}

/** Before the last answer of any of them; how soon ioredis tries again is nobody's reason. */
const SENTINEL_PREFIX = /^All sentinels are unreachable.* Last error: |^obseve client error: (?:Error: )?/

/** Why there is no connection, as the client said it; of several addresses that were tried in vain there is a code only. */
export function connectionErrorOf(error: unknown): Error {
  if (typeof error === 'string' || (isError(error) && SENTINEL_PREFIX.test(error.message)))
    return new Error(messageOf(error).replace(SENTINEL_PREFIX, ''), { cause: error })
  const nodeError = nodeErrorOf(error)
  if (isError(nodeError) && nodeError.message !== '') return nodeError
  if (isError(error) && error.message !== '') return error
  const code: unknown = typeof error === 'object' && error !== null ? Reflect.get(error, 'code') : undefined
  return new Error(typeof code === 'string' ? code : 'the client does not say why', { cause: error })
}
