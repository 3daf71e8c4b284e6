import { recordAtMostOnce, recordSend, type Delivery } from '../../../../engine/delivery.js'
import { abandonedCall, queuedInTransaction, replyCode, toAdapterError } from '../errors.js'
import { AdapterError, type RawReply, type Readiness, type ScriptRun, type ScriptCall } from '../adapter.js'
import { slotOf } from '../slot.js'

/** A connection that scripts are sent over, as an adapter shows it. */
export interface ScriptConnection {
  readonly cluster: boolean
  readonly readiness: Readiness
  /** Differs after the link was re-established. `NaN`, which differs from itself, where that cannot be told. */
  readonly connectionGeneration: number
  /** Monotonic milliseconds. */
  readonly now: () => number
  evalsha(call: ScriptCall): Promise<unknown>
  /** Runs the script by its text, on the same node. */
  evaluate(call: ScriptCall): Promise<unknown>
  /** Brings the client's reply into the port's form. */
  decode(reply: unknown): RawReply
  /** The server said that it is a replica. */
  onReadonly(): void
}

/** A link that also sends plain commands. */
export interface CommandConnection extends ScriptConnection {
  /** To the node of its key. */
  sendCommand(args: readonly string[], key: string): Promise<unknown>
}

/**
 * Sends EVALSHA, and EVAL upon NOSCRIPT; EVAL at once where NOSCRIPT came too late for the call before. The first command
 * goes out in the same tick.
 */
export function runScript<R>(connection: ScriptConnection, call: ScriptCall, run: ScriptRun<R>): Promise<R> {
  const { delivery } = run
  const isFirstSend = delivery.sends === 0
  const generation = connection.connectionGeneration
  recordAtMostOnce(delivery, false)
  if (delivery.abandoned) return failRun(run, abandonedCall(isFirstSend))
  const failed = (error: unknown): R | Promise<R> => {
    const code = replyCode(error)
    // A reply, and be it an error, over the link that the call went out on: it was sent no second time.
    const sameConnection = code !== undefined && connection.connectionGeneration === generation
    recordAtMostOnce(delivery, isFirstSend && sameConnection)
    if (code !== 'NOSCRIPT')
      return run.failed(withScript(call, handleFailure(connection, error, sameConnection)))
    return retryWithSource({ connection, call, delivery, generation, noScript: error }).then(
      run.decode,
      run.failed,
    )
  }
  try {
    const sendsSource = needsSource(connection, call)
    recordSend(delivery, connection.now())
    return (sendsSource ? connection.evaluate(call) : connection.evalsha(call)).then((reply) => {
      if (sendsSource) markCached(connection, call)
      recordAtMostOnce(delivery, isFirstSend && connection.connectionGeneration === generation)
      return handleReply(connection, reply, run)
    }, failed)
  } catch (error) {
    return Promise.reject(error as Error).catch(failed)
  }
}

function failRun<R>({ failed }: ScriptRun<R>, error: AdapterError): Promise<R> {
  return new Promise((resolve) => {
    resolve(failed(error))
  })
}

function handleReply<R>(connection: ScriptConnection, reply: unknown, { decode, failed }: ScriptRun<R>): R {
  let raw: RawReply
  try {
    raw = decodeReply(connection, reply)
  } catch (error) {
    return failed(error)
  }
  return decode(raw)
}

/** Sends a command that is no script, in the same tick. */
export async function runCommand(
  connection: CommandConnection,
  { args, key }: { readonly args: readonly string[]; readonly key: string },
  delivery: Delivery,
): Promise<RawReply> {
  const isFirstSend = delivery.sends === 0
  const { connectionGeneration: generation } = connection
  recordAtMostOnce(delivery, false)
  if (delivery.abandoned) throw abandonedCall(isFirstSend)
  try {
    recordSend(delivery, connection.now())
    const reply = await connection.sendCommand(args, key)
    recordAtMostOnce(delivery, isFirstSend && connection.connectionGeneration === generation)
    return decodeReply(connection, reply)
  } catch (error) {
    const sameConnection = replyCode(error) !== undefined && connection.connectionGeneration === generation
    recordAtMostOnce(delivery, isFirstSend && sameConnection)
    throw handleFailure(connection, error, sameConnection)
  }
}

interface NoScriptRetry {
  readonly connection: ScriptConnection
  readonly call: ScriptCall
  readonly delivery: Delivery
  readonly generation: number
  readonly noScript: unknown
}

/** NOSCRIPT proves that nothing was executed yet, unless the call was sent again behind our back. */
async function retryWithSource({
  connection,
  call,
  delivery,
  generation,
  noScript,
}: NoScriptRetry): Promise<RawReply> {
  const { atMostOnce: once } = delivery
  const sameConnection = connection.connectionGeneration === generation
  if (delivery.abandoned || connection.readiness !== 'ready') {
    markUncached(connection, call)
    throw delivery.abandoned ? abandonedCall(sameConnection, noScript) : notReady(sameConnection, noScript)
  }
  recordAtMostOnce(delivery, false)
  try {
    recordSend(delivery, connection.now())
    const reply = await connection.evaluate(call)
    recordAtMostOnce(delivery, once && connection.connectionGeneration === generation)
    return decodeReply(connection, reply)
  } catch (error) {
    const stillSameConnection =
      replyCode(error) !== undefined && connection.connectionGeneration === generation
    recordAtMostOnce(delivery, once && stillSameConnection)
    throw withScript(call, handleFailure(connection, error, stillSameConnection))
  }
}

function decodeReply(connection: ScriptConnection, reply: unknown): RawReply {
  const raw = connection.decode(reply)
  if (raw === 'QUEUED') throw queuedInTransaction()
  return raw
}

function handleFailure(connection: ScriptConnection, error: unknown, sameConnection: boolean): AdapterError {
  if (replyCode(error) === 'READONLY') connection.onReadonly()
  return toAdapterError({ error, sameConnection, cluster: connection.cluster })
}

/** Attaches the script to a refusal, so that the engine can name the command or the key at fault. */
function withScript(call: ScriptCall, error: AdapterError): AdapterError {
  const { message, kind, outcome, cause } = error
  return kind === 'refused' ? new AdapterError(message, { kind, outcome, cause, call }) : error
}

function notReady(sameConnection: boolean, cause: unknown): AdapterError {
  const outcome = sameConnection ? 'not-applied' : 'unknown'
  return new AdapterError('The link went down before the script could be sent in full', {
    kind: 'connection',
    outcome,
    cause,
  })
}

/**
 * The scripts whose text a server still has to be given: it said that it does not know them when their call was given up
 * already. A server that is slower than its callers are patient would never learn them otherwise.
 */
const uncachedScripts = new WeakMap<ScriptConnection, Set<string>>()

/** Whether the text of a script has to go out with this call. */
function needsSource(connection: ScriptConnection, call: ScriptCall): boolean {
  return uncachedScripts.get(connection)?.has(scriptCacheKey(connection, call)) === true
}

/** The server does not know the script of this call, and is not sent its text now. */
function markUncached(connection: ScriptConnection, call: ScriptCall): void {
  const scripts = uncachedScripts.get(connection) ?? new Set()
  uncachedScripts.set(connection, scripts.add(scriptCacheKey(connection, call)))
}

/** The server was given the text. */
function markCached(connection: ScriptConnection, call: ScriptCall): void {
  uncachedScripts.get(connection)?.delete(scriptCacheKey(connection, call))
}

/** Each node of a cluster has scripts of its own. */
function scriptCacheKey({ cluster }: ScriptConnection, { script, keys }: ScriptCall): string {
  return cluster ? `${script.sha} ${String(slotOf(keys[0] ?? ''))}` : script.sha
}
