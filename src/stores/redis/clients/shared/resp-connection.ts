import { connect as connectPlain, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { encodeCommand, ReplyError, ReplyReader, type RespReply } from './resp.js'

/** Where a connection goes. */
export interface RespEndpoint {
  readonly host: string
  readonly port: number
  /** Undefined: no TLS. */
  readonly tls?: RespTlsOptions | undefined
}

/** What is asked of a server's certificate. */
export interface RespTlsOptions {
  /** The trusted certificate authorities; undefined for Node's own. */
  readonly ca?: string | Buffer | string[] | undefined
  /** True by default. */
  readonly rejectUnauthorized?: boolean
}

/** The events of a connection. */
export interface RespConnectionEvents {
  /** A reply that nobody has asked for. */
  onPush?(reply: RespReply): void
  /** The connection is gone, once it was there. */
  onDrop(cause: unknown): void
}

/** Whether a reply answers a command. */
export type ReplyMatcher = (args: readonly string[], reply: RespReply) => boolean

interface PendingCommand {
  readonly args: readonly string[]
  resolve(reply: RespReply): void
  reject(error: unknown): void
}

const MATCH_ANY: ReplyMatcher = () => true
const KEEP_ALIVE_MS = 10_000

/**
 * A plain connection to one server, over RESP2, used until it breaks: for clients that do not let a connection of their
 * library be watched. It does not keep the process alive.
 */
export class RespConnection {
  /** Settles when it is connected, or could not be. */
  readonly connected: Promise<void>
  readonly #events: RespConnectionEvents
  readonly #isReplyTo: ReplyMatcher
  readonly #socket: Socket
  readonly #reader = new ReplyReader()
  readonly #pending: PendingCommand[] = []
  #rejectConnected: (cause: unknown) => void = () => undefined
  #state: 'opening' | 'open' | 'closed' = 'opening'
  #isCorked = false

  /** `answers`: what is no push; by default nothing is. */
  constructor(target: RespEndpoint, events: RespConnectionEvents, isReplyTo: ReplyMatcher = MATCH_ANY) {
    this.#events = events
    this.#isReplyTo = isReplyTo
    this.#socket = socketTo(target)
    this.connected = new Promise((resolve, reject) => {
      this.#rejectConnected = reject
      this.#socket.once(target.tls === undefined ? 'connect' : 'secureConnect', () => {
        if (this.#state === 'opening') this.#state = 'open'
        resolve()
      })
    })
    this.connected.catch(() => undefined)
    this.#socket.on('data', (chunk) => {
      this.#onData(chunk)
    })
    this.#socket.on('error', (error) => {
      this.#end(error)
    })
    this.#socket.on('close', () => {
      this.#end(new Error('The server closed the connection'))
    })
  }

  /** Whether commands may be sent. */
  get isOpen(): boolean {
    return this.#state === 'open' && this.#socket.writable
  }

  /** Sends a command behind those before it. Rejects with {@link ReplyError} for an error reply. */
  command(args: readonly string[]): Promise<RespReply> {
    if (this.#state === 'closed') return Promise.reject(new Error('The client is offline'))
    return new Promise((resolve, reject) => {
      this.#pending.push({ args, resolve, reject })
      this.#write(encodeCommand(args))
    })
  }

  /** Ends it; nobody is told of a drop. */
  close(): void {
    if (this.#state === 'open') this.#state = 'opening'
    this.#end(new Error('The connection was closed'))
  }

  /** The commands of one turn of the event loop leave together. */
  #write(bytes: string): void {
    if (!this.#isCorked) {
      this.#isCorked = true
      this.#socket.cork()
      process.nextTick(() => {
        this.#isCorked = false
        this.#socket.uncork()
      })
    }
    this.#socket.write(bytes)
  }

  #onData(chunk: Buffer): void {
    try {
      for (const reply of this.#reader.read(chunk)) this.#settle(reply)
    } catch (error) {
      this.#end(error)
    }
  }

  #settle(reply: RespReply): void {
    const [first] = this.#pending
    if (first === undefined || !(reply instanceof ReplyError || this.#isReplyTo(first.args, reply))) {
      this.#events.onPush?.(reply)
      return
    }
    this.#pending.shift()
    if (reply instanceof ReplyError) first.reject(reply)
    else first.resolve(reply)
  }

  #end(cause: unknown): void {
    const previousState = this.#state
    if (previousState === 'closed') return
    this.#state = 'closed'
    this.#socket.destroy()
    this.#rejectConnected(cause)
    for (const command of this.#pending.splice(0)) command.reject(cause)
    if (previousState === 'open') this.#events.onDrop(cause)
  }
}

function socketTo({ host, port, tls }: RespEndpoint): Socket {
  const options = { host, port, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS }
  const socket = tls === undefined ? connectPlain(options) : connectTls({ ...options, ...tls })
  socket.unref()
  return socket
}
