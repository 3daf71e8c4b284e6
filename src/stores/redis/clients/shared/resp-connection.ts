import { connect as connectPlain, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { encode, ReplyError, ReplyReader, type Reply } from './resp.js'

/** Where a connection goes. */
export interface Target {
  readonly host: string
  readonly port: number
  /** Undefined: no TLS. */
  readonly tls?: TlsSettings | undefined
}

/** What is asked of a server's certificate. */
export interface TlsSettings {
  /** The trusted certificate authorities; undefined for Node's own. */
  readonly ca?: string | Buffer | string[] | undefined
  /** True by default. */
  readonly rejectUnauthorized?: boolean
}

/** The events of a connection. */
export interface OwnLinkEvents {
  /** A reply that nobody has asked for. */
  onPush?(reply: Reply): void
  /** The connection is gone, once it was there. */
  onDrop(cause: unknown): void
}

/** Whether a reply answers a command. */
export type Answers = (args: readonly string[], reply: Reply) => boolean

interface Asked {
  readonly args: readonly string[]
  resolve(reply: Reply): void
  reject(error: unknown): void
}

const ANY: Answers = () => true
const KEEP_ALIVE_MS = 10_000

/**
 * A plain connection to one server, over RESP2, used until it breaks: for clients that do not let a connection of their
 * library be watched. It does not keep the process alive.
 */
export class OwnLink {
  /** Settles when it is connected, or could not be. */
  readonly connected: Promise<void>
  readonly #events: OwnLinkEvents
  readonly #answers: Answers
  readonly #socket: Socket
  readonly #reader = new ReplyReader()
  readonly #asked: Asked[] = []
  #fail: (cause: unknown) => void = () => undefined
  #state: 'opening' | 'open' | 'gone' = 'opening'
  #isCorked = false

  /** `answers`: what is no push; by default nothing is. */
  constructor(target: Target, events: OwnLinkEvents, answers: Answers = ANY) {
    this.#events = events
    this.#answers = answers
    this.#socket = socketTo(target)
    this.connected = new Promise((resolve, reject) => {
      this.#fail = reject
      this.#socket.once(target.tls === undefined ? 'connect' : 'secureConnect', () => {
        if (this.#state === 'opening') this.#state = 'open'
        resolve()
      })
    })
    this.connected.catch(() => undefined)
    this.#socket.on('data', (chunk) => {
      this.#take(chunk)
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
  command(args: readonly string[]): Promise<Reply> {
    if (this.#state === 'gone') return Promise.reject(new Error('The client is offline'))
    return new Promise((resolve, reject) => {
      this.#asked.push({ args, resolve, reject })
      this.#write(encode(args))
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

  #take(chunk: Buffer): void {
    try {
      for (const reply of this.#reader.read(chunk)) this.#settle(reply)
    } catch (error) {
      this.#end(error)
    }
  }

  #settle(reply: Reply): void {
    const [first] = this.#asked
    if (first === undefined || !(reply instanceof ReplyError || this.#answers(first.args, reply))) {
      this.#events.onPush?.(reply)
      return
    }
    this.#asked.shift()
    if (reply instanceof ReplyError) first.reject(reply)
    else first.resolve(reply)
  }

  #end(cause: unknown): void {
    const was = this.#state
    if (was === 'gone') return
    this.#state = 'gone'
    this.#socket.destroy()
    this.#fail(cause)
    for (const asked of this.#asked.splice(0)) asked.reject(cause)
    if (was === 'open') this.#events.onDrop(cause)
  }
}

function socketTo({ host, port, tls }: Target): Socket {
  const options = { host, port, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS }
  const socket = tls === undefined ? connectPlain(options) : connectTls({ ...options, ...tls })
  socket.unref()
  return socket
}
