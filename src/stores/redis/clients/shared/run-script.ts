import { noteOnce, noteSending, type Delivery } from '../../../../engine/delivery.js'
import { abandonedCall, queuedInTransaction, replyCode, toPortError } from '../errors.js'
import { PortError, type RawReply, type Readiness, type Run, type ScriptCall } from '../adapter.js'
import { slotOf } from '../slot.js'

/** A connection that scripts are sent over, as an adapter shows it. */
export interface ScriptLink {
  readonly cluster: boolean
  readonly readiness: Readiness
  /** Differs after the link was re-established. `NaN`, which differs from itself, where that cannot be told. */
  readonly epoch: number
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
export interface CommandLink extends ScriptLink {
  /** To the node of its key. */
  direct(words: readonly string[], key: string): Promise<unknown>
}

/**
 * Sends EVALSHA, and EVAL upon NOSCRIPT; EVAL at once where NOSCRIPT came too late for the call before. The first command
 * goes out in the same tick.
 */
export function runScript<R>(link: ScriptLink, call: ScriptCall, run: Run<R>): Promise<R> {
  const { delivery } = run
  const unsent = delivery.sends === 0
  const epoch = link.epoch
  noteOnce(delivery, false)
  if (delivery.abandoned) return failing(run, abandonedCall(unsent))
  const failed = (error: unknown): R | Promise<R> => {
    const code = replyCode(error)
    // A reply, and be it an error, over the link that the call went out on: it was sent no second time.
    const unbroken = code !== undefined && link.epoch === epoch
    noteOnce(delivery, unsent && unbroken)
    if (code !== 'NOSCRIPT') return run.failed(ofScript(call, failure(link, error, unbroken)))
    return runText({ link, call, delivery, epoch, noScript: error }).then(run.decode, run.failed)
  }
  try {
    const byText = needsText(link, call)
    noteSending(delivery, link.now())
    return (byText ? link.evaluate(call) : link.evalsha(call)).then((reply) => {
      if (byText) noteKnown(link, call)
      noteOnce(delivery, unsent && link.epoch === epoch)
      return read(link, reply, run)
    }, failed)
  } catch (error) {
    return Promise.reject(error as Error).catch(failed)
  }
}

function failing<R>({ failed }: Run<R>, error: PortError): Promise<R> {
  return new Promise((resolve) => {
    resolve(failed(error))
  })
}

function read<R>(link: ScriptLink, reply: unknown, { decode, failed }: Run<R>): R {
  let raw: RawReply
  try {
    raw = decoded(link, reply)
  } catch (error) {
    return failed(error)
  }
  return decode(raw)
}

/** Sends a command that is no script, in the same tick. */
export async function runCommand(
  link: CommandLink,
  { words, key }: { readonly words: readonly string[]; readonly key: string },
  delivery: Delivery,
): Promise<RawReply> {
  const unsent = delivery.sends === 0
  const { epoch } = link
  noteOnce(delivery, false)
  if (delivery.abandoned) throw abandonedCall(unsent)
  try {
    noteSending(delivery, link.now())
    const reply = await link.direct(words, key)
    noteOnce(delivery, unsent && link.epoch === epoch)
    return decoded(link, reply)
  } catch (error) {
    const unbroken = replyCode(error) !== undefined && link.epoch === epoch
    noteOnce(delivery, unsent && unbroken)
    throw failure(link, error, unbroken)
  }
}

interface FirstTry {
  readonly link: ScriptLink
  readonly call: ScriptCall
  readonly delivery: Delivery
  readonly epoch: number
  readonly noScript: unknown
}

/** NOSCRIPT proves that nothing was executed yet, unless the call was sent again behind our back. */
async function runText({ link, call, delivery, epoch, noScript }: FirstTry): Promise<RawReply> {
  const { once } = delivery
  const unbroken = link.epoch === epoch
  if (delivery.abandoned || link.readiness !== 'ready') {
    noteUnknown(link, call)
    throw delivery.abandoned ? abandonedCall(unbroken, noScript) : notReady(unbroken, noScript)
  }
  noteOnce(delivery, false)
  try {
    noteSending(delivery, link.now())
    const reply = await link.evaluate(call)
    noteOnce(delivery, once && link.epoch === epoch)
    return decoded(link, reply)
  } catch (error) {
    const still = replyCode(error) !== undefined && link.epoch === epoch
    noteOnce(delivery, once && still)
    throw ofScript(call, failure(link, error, still))
  }
}

function decoded(link: ScriptLink, reply: unknown): RawReply {
  const raw = link.decode(reply)
  if (raw === 'QUEUED') throw queuedInTransaction()
  return raw
}

function failure(link: ScriptLink, error: unknown, unbroken: boolean): PortError {
  if (replyCode(error) === 'READONLY') link.onReadonly()
  return toPortError({ error, unbroken, cluster: link.cluster })
}

/** Attaches the script to a refusal, so that the engine can name the command or the key at fault. */
function ofScript(call: ScriptCall, error: PortError): PortError {
  const { message, kind, outcome, cause } = error
  return kind === 'refused' ? new PortError(message, { kind, outcome, cause, call }) : error
}

function notReady(unbroken: boolean, cause: unknown): PortError {
  const outcome = unbroken ? 'not-applied' : 'unknown'
  return new PortError('The link went down before the script could be sent in full', {
    kind: 'connection',
    outcome,
    cause,
  })
}

/**
 * The scripts whose text a server still has to be given: it said that it does not know them when their call was given up
 * already. A server that is slower than its callers are patient would never learn them otherwise.
 */
const unknown = new WeakMap<ScriptLink, Set<string>>()

/** Whether the text of a script has to go out with this call. */
function needsText(link: ScriptLink, call: ScriptCall): boolean {
  return unknown.get(link)?.has(scriptAt(link, call)) === true
}

/** The server does not know the script of this call, and is not sent its text now. */
function noteUnknown(link: ScriptLink, call: ScriptCall): void {
  const scripts = unknown.get(link) ?? new Set()
  unknown.set(link, scripts.add(scriptAt(link, call)))
}

/** The server was given the text. */
function noteKnown(link: ScriptLink, call: ScriptCall): void {
  unknown.get(link)?.delete(scriptAt(link, call))
}

/** Each node of a cluster has scripts of its own. */
function scriptAt({ cluster }: ScriptLink, { script, keys }: ScriptCall): string {
  return cluster ? `${script.sha} ${String(slotOf(keys[0] ?? ''))}` : script.sha
}
