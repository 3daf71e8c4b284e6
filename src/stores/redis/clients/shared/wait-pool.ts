import { isError } from '../../../../util/errors.js'
import { noteOnce, type Delivery } from '../../../../engine/delivery.js'
import { toWaitError } from '../errors.js'
import { PortError, type Demand, type Primaries, type RawReply } from '../adapter.js'
import type { ScriptCall, ServerLink, WaitedReply } from '../adapter.js'
import { runScript, type ScriptLink } from './run-script.js'
import { withTimeout } from '../../../../util/timeouts.js'

/** A connection of our own to one primary, which runs scripts. */
export type WaitLink = ScriptLink & ServerLink

/** What the connections for WAIT need of an adapter. */
export interface WaitLinkSource extends Primaries {
  /** Starts opening a connection to a primary. */
  open(address: string): WaitLink
}

interface Item {
  readonly call: ScriptCall
  readonly delivery: Delivery
  readonly demand: Demand
}

interface Waiting extends Item {
  resolve(reply: WaitedReply): void
  reject(error: unknown): void
}

/** ASK is not followed: a node that imports a slot answers TRYAGAIN to a script with any missing key, such as a tombstone. */
const MOVED = /^-?MOVED \d+ (\S+:\d+)/

/**
 * Runs scripts over connections on which WAIT follows them. WAIT holds its link, so that these are never the user's,
 * and whatever comes meanwhile shares the next one: a replica that is away costs a time-out for all, not for each.
 */
export class WaitConnections {
  readonly #source: WaitLinkSource
  readonly #waitConnections = new Map<string, WaitConnection>()
  #closed = false

  constructor(source: WaitLinkSource) {
    this.#source = source
  }

  /** Runs a script, then WAIT on the same connection. Rejects with {@link PortError} only. */
  async run(call: ScriptCall, delivery: Delivery, demand: Demand): Promise<WaitedReply> {
    const item = { call, delivery, demand }
    if (this.#source.known !== undefined) await this.#source.known()
    try {
      return await this.#to(this.#source.addressOf(call.keys[0] ?? ''), item)
    } catch (error) {
      if (error instanceof PortError && error.kind === 'connection') this.#source.refresh()
      // A client for one server could neither renew nor free what it took on another one.
      const isBound = error instanceof PortError && error.kind === 'refused'
      const address = isBound ? undefined : MOVED.exec(causeText(error))?.[1]
      if (address === undefined || delivery.abandoned) throw asPortError(error)
      this.#source.refresh()
      // The answer proves that nothing was executed.
      return await this.#to(address, item)
    }
  }

  /** Closes all connections. */
  close(): void {
    this.#closed = true
    for (const connection of this.#waitConnections.values()) connection.close()
    this.#waitConnections.clear()
  }

  #to(address: string, item: Item): Promise<WaitedReply> {
    if (this.#closed) throw new PortError('The connections are closed', CLOSED)
    let connection = this.#waitConnections.get(address)
    if (connection === undefined) {
      connection = new WaitConnection(() => this.#source.open(address))
      this.#waitConnections.set(address, connection)
    }
    return connection.run(item)
  }
}

const CLOSED = { kind: 'closed', outcome: 'not-applied' } as const

/** The connection to one primary, and who waits for it. */
class WaitConnection {
  readonly #open: () => WaitLink
  #link: WaitLink | undefined
  readonly #queue: Waiting[] = []
  #working = false

  constructor(open: () => WaitLink) {
    this.#open = open
  }

  run(item: Item): Promise<WaitedReply> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ ...item, resolve, reject })
      if (!this.#working) void this.#work()
    })
  }

  close(): void {
    this.#link?.close()
    this.#link = undefined
  }

  async #work(): Promise<void> {
    this.#working = true
    while (this.#queue.length > 0) {
      // This wait also lets the other scripts of the same turn join the batch.
      const link = await this.#ready(limitOf(this.#queue))
      const batch = this.#queue.splice(0)
      if (link instanceof PortError) for (const item of batch) item.reject(link)
      else await this.#send(link, batch)
    }
    this.#working = false
  }

  /** The open connection, or why there is none. */
  async #ready(limitMs: number): Promise<WaitLink | PortError> {
    try {
      if (this.#link !== undefined && this.#link.readiness !== 'ready') this.close()
      const link = (this.#link ??= this.#open())
      if (link.readiness !== 'ready') await withTimeout(limitMs, link.ready, false)
      return link
    } catch (error) {
      this.close()
      const message = `No connection for WAIT: ${isError(error) ? error.message : String(error)}`
      return new PortError(message, { kind: 'connection', outcome: 'not-applied', cause: error })
    }
  }

  /** Scripts and WAIT leave in one turn; WAIT once more if a script had to be sent by its text, and so after it. */
  async #send(link: WaitLink, batch: readonly Waiting[]): Promise<void> {
    // A half-open link never answers.
    const limitMs = limitOf(batch)
    const sendsBefore = batch.map(({ delivery }) => delivery.sends)
    const running = Promise.all(batch.map((item) => settled(link, item)))
    const waiting = askWait(link, batch)
    try {
      const results = await withTimeout(limitMs, running, false)
      const late = batch.some(({ delivery }, index) => delivery.sends > (sendsBefore[index] ?? 0) + 1)
      const first = await withTimeout(limitMs, waiting, false)
      const waited = late ? await withTimeout(limitMs, askWait(link, batch), false) : first
      // Behind Sentinels this may be an old primary, whose replicas follow another one: the next connection looks it up.
      const isShort = batch.some(({ demand }) => demand.acks > waited.acks)
      if (!link.cluster && isShort && waited.trouble?.kind !== 'refused') this.close()
      for (const [index, item] of batch.entries()) settle(item, results[index], waited)
    } catch (error) {
      this.close()
      for (const item of batch) {
        noteOnce(item.delivery, false)
        item.reject(new PortError(String(error), { kind: 'connection', outcome: 'unknown', cause: error }))
      }
    }
  }
}

type Result = { readonly reply: RawReply } | { readonly error: unknown }
type Waited = Pick<WaitedReply, 'acks' | 'trouble'>

function settled(link: WaitLink, { call, delivery }: Item): Promise<Result> {
  return runScript<Result>(link, call, {
    delivery,
    decode: (reply) => ({ reply }),
    failed: (error) => ({ error }),
  })
}

function settle(item: Waiting, result: Result | undefined, waited: Waited): void {
  if (result !== undefined && 'reply' in result) item.resolve({ reply: result.reply, ...waited })
  else item.reject(result?.error)
}

async function askWait(link: WaitLink, batch: readonly Item[]): Promise<Waited> {
  const acks = Math.max(...batch.map(({ demand }) => demand.acks))
  const timeoutMs = Math.max(...batch.map(({ demand }) => demand.timeoutMs))
  try {
    const reply = link.decode(await link.command(['WAIT', String(acks), String(timeoutMs)]))
    return { acks: typeof reply === 'number' ? reply : 0 }
  } catch (error) {
    return { acks: 0, trouble: toWaitError({ error, unbroken: false, cluster: link.cluster }) }
  }
}

function limitOf(batch: readonly Item[]): number {
  return Math.max(...batch.map(({ demand }) => demand.limitMs))
}

function causeText(error: unknown): string {
  const cause = error instanceof PortError ? (error.cause ?? error) : error
  return isError(cause) ? cause.message : String(cause)
}

function asPortError(error: unknown): PortError {
  if (error instanceof PortError) return error
  return new PortError(String(error), { kind: 'connection', outcome: 'unknown', cause: error })
}
