/** One client connection of the proxy, with its upstream connection to the server. */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { delayOf, passGates, takeDrop, type Reply, type Request, type Rules } from './proxy-rules.ts'
import { Splitter, type Frame } from './resp.ts'

export interface ConnectionConfig {
  readonly id: number
  readonly client: Socket
  readonly upstream: Socket
  readonly rules: Rules
  /** See `ProxyOptions.opaque`. */
  readonly opaque: boolean
  readonly onRequest: (request: Request) => void
  readonly onReply: (reply: Reply) => void
  readonly onEnd: () => void
}

interface Unanswered {
  readonly request: Request
  repliesLeft: number
}

const ONE_REPLY_PER_CHANNEL = /^[PS]?(UN)?SUBSCRIBE$/
/**
 * After a replica sends this command, the connection carries a replication stream instead of requests and
 * replies.
 */
const BEGINS_STREAM = /^P?SYNC$/
const MESSAGE_KINDS = new Set(['message', 'pmessage', 'smessage'])

/** Treats each TCP chunk as one frame, for protocols that the proxy does not parse. */
class ChunkSplitter implements Pick<Splitter, 'push'> {
  push(bytes: Buffer): Frame[] {
    return [{ bytes, value: [bytes.toString('latin1')] }]
  }
}

export class Connection {
  readonly #config: ConnectionConfig
  // Each direction is a promise chain, so an item is processed only after the previous one was forwarded.
  #toServer: Promise<void> = Promise.resolve()
  #toClient: Promise<void> = Promise.resolve()
  readonly #unanswered: Unanswered[] = []
  /** The last forwarded request. Used only for opaque protocols. */
  #lastRequest: Request | undefined
  #subscriber = false
  #streaming = false
  #muted = false

  constructor(config: ConnectionConfig) {
    this.#config = config
    this.#listenToClient()
    this.#listenToServer()
  }

  get id(): number {
    return this.#config.id
  }

  get clientOpen(): boolean {
    return !this.#config.client.destroyed
  }

  /** Silently discards all further traffic in both directions. */
  mute(): void {
    this.#muted = true
  }

  /** Writes bytes to the client as if the server had sent them. */
  inject(bytes: string): void {
    const { client } = this.#config
    this.#toClient = this.#toClient.then(() => {
      if (!client.destroyed) client.write(bytes)
    })
  }

  cutClient(): void {
    this.#config.client.destroy()
  }

  cut(): void {
    this.#muted = true
    this.#config.client.destroy()
    this.#config.upstream.destroy()
  }

  cutServer(): void {
    this.#muted = true
    this.#config.upstream.destroy()
  }

  #listenToClient(): void {
    const { client, upstream } = this.#config
    const splitter = this.#newSplitter()
    client.setNoDelay(true)
    client.on('data', (chunk: Buffer) => {
      if (this.#streaming) this.#pass(chunk, upstream)
      else for (const frame of splitter.push(chunk)) this.#onRequest(this.#toRequest(frame))
    })
    client.on('error', () => undefined)
    client.on('close', () => {
      // Close upstream after the held and delayed requests: bytes from a dead connection can still reach the
      // server.
      this.#toServer = this.#toServer.then(() => {
        if (!this.#muted) upstream.end()
      })
      this.#endIfOver()
    })
  }

  #listenToServer(): void {
    const { client, upstream } = this.#config
    const splitter = this.#newSplitter()
    upstream.on('data', (chunk: Buffer) => {
      if (this.#streaming) this.#pass(chunk, client)
      else for (const frame of splitter.push(chunk)) this.#onReply(this.#toReply(frame))
    })
    upstream.on('error', () => undefined)
    upstream.on('close', () => {
      this.#toClient = this.#toClient.then(() => {
        if (!this.#muted) client.destroy()
      })
      this.#endIfOver()
    })
  }

  #newSplitter(): Pick<Splitter, 'push'> {
    return this.#config.opaque ? new ChunkSplitter() : new Splitter()
  }

  #endIfOver(): void {
    const { client, upstream, onEnd } = this.#config
    if (client.destroyed && upstream.destroyed) onEnd()
  }

  /** Forwards replication stream data, to which the command rules do not apply. */
  #pass(chunk: Buffer, to: Socket): void {
    if (!this.#muted && !to.destroyed) to.write(chunk)
  }

  #onRequest(request: Request): void {
    const { rules, onRequest } = this.#config
    if (BEGINS_STREAM.test(request.name)) this.#streaming = true
    onRequest(request)
    const dueAt = performance.now() + delayOf(rules.requestDelays, request)
    this.#toServer = this.#toServer.then(() => this.#forwardRequest(request, dueAt))
  }

  async #forwardRequest(request: Request, dueAt: number): Promise<void> {
    const { rules, upstream } = this.#config
    await until(dueAt)
    if (takeDrop(rules.requestDrops, request)) this.cut()
    const verdict = await passGates(rules.requestGates, request)
    if (this.#muted || verdict === 'drop' || upstream.destroyed) return
    this.#expectReplies(request)
    upstream.write(request.bytes)
  }

  #expectReplies(request: Request): void {
    if (this.#config.opaque) {
      this.#lastRequest = request
      return
    }
    const perChannel = ONE_REPLY_PER_CHANNEL.test(request.name)
    if (perChannel) this.#subscriber = true
    this.#unanswered.push({ request, repliesLeft: perChannel ? Math.max(1, request.argv.length - 1) : 1 })
  }

  #onReply(reply: Reply): void {
    this.#config.onReply(reply)
    const dueAt = performance.now() + delayOf(this.#config.rules.replyDelays, reply.request)
    this.#toClient = this.#toClient.then(() => this.#forwardReply(reply, dueAt))
  }

  async #forwardReply(reply: Reply, dueAt: number): Promise<void> {
    const { rules, client } = this.#config
    await until(dueAt)
    if (takeDrop(rules.replyDrops, reply)) this.cut()
    const verdict = await passGates(rules.replyGates, reply)
    const isLost = verdict === 'drop' || rules.replyLosses.some((match) => match(reply))
    if (this.#muted || isLost || client.destroyed) return
    client.write(reply.bytes)
  }

  #toRequest(frame: Frame): Request {
    const argv = Array.isArray(frame.value) ? frame.value.map(String) : [String(frame.value)]
    const name = (argv[0] ?? '').toUpperCase()
    return { connection: this.#config.id, name, argv, bytes: frame.bytes }
  }

  #toReply(frame: Frame): Reply {
    const answered = (): Request | undefined =>
      this.#isMessage(frame) ? undefined : this.#takeAnswered(frame)
    const request = this.#config.opaque ? this.#lastRequest : answered()
    return { connection: this.#config.id, request, value: frame.value, bytes: frame.bytes }
  }

  #isMessage({ value }: Frame): boolean {
    return this.#subscriber && Array.isArray(value) && MESSAGE_KINDS.has(String(value[0]))
  }

  #takeAnswered(frame: Frame): Request | undefined {
    const head = this.#unanswered[0]
    if (head === undefined) return undefined
    head.repliesLeft = frame.value instanceof Error ? 0 : head.repliesLeft - 1
    if (head.repliesLeft <= 0) this.#unanswered.shift()
    return head.request
  }
}

async function until(dueAt: number): Promise<void> {
  const ms = dueAt - performance.now()
  if (ms > 0) await sleep(Math.ceil(ms))
}
