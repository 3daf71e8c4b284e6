/** One client connection of a proxy and its link to the server. */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { delayOf, passGates, takeDrop, type Reply, type Request, type Rules } from './proxy-rules.js'
import { Splitter, type Frame } from './resp.js'

export interface ConnectionConfig {
  readonly id: number
  readonly client: Socket
  readonly upstream: Socket
  readonly rules: Rules
  /** See `ProxyOptions.foreign`. */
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
/** A replica asks: what follows is a stream and no conversation. */
const BEGINS_STREAM = /^P?SYNC$/
const MESSAGE_KINDS = new Set(['message', 'pmessage', 'smessage'])

/** Of a protocol that is not looked into: each piece as it comes, as its text. */
class ChunkSplitter implements Pick<Splitter, 'push'> {
  push(bytes: Buffer): Frame[] {
    return [{ bytes, value: [bytes.toString('latin1')] }]
  }
}

export class Connection {
  readonly #config: ConnectionConfig
  // Each direction is a chain: the next item is looked at when the one before has gone on.
  #toServer: Promise<void> = Promise.resolve()
  #toClient: Promise<void> = Promise.resolve()
  readonly #unanswered: Unanswered[] = []
  /** The last one that went on, of a protocol that is not looked into. */
  #lastRequest: Request | undefined
  #subscriber = false
  #streaming = false
  #muted = false

  constructor(parts: ConnectionConfig) {
    this.#config = parts
    this.#listenToClient()
    this.#listenToServer()
  }

  get id(): number {
    return this.#config.id
  }

  get clientOpen(): boolean {
    return !this.#config.client.destroyed
  }

  /** Nothing goes through any more, in either direction, and nobody is told. */
  mute(): void {
    this.#muted = true
  }

  /** Writes to the client what the server behind has not said. */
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
      // Behind what is held or delayed: bytes of a dead link may still reach the server.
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

  /** Of a replica's stream: no rule about commands applies. */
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
