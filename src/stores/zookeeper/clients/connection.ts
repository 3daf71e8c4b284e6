import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { Clock, Timer } from '../../../util/clock.js'
import { HandshakeDroppedError } from './connect-failures.js'
import { dial, isReset, type Endpoint } from './endpoints.js'
import { errorOfCode, ZooKeeperError } from './errors.js'
import { FrameSplitter, JuteReader, JuteWriter, LONGEST_FRAME, type Frame } from './jute.js'
import {
  greeted,
  heard,
  pingEveryMs,
  proofOf,
  silenceMs,
  type Heard,
  type Moment,
} from './session-validity.js'
import { PING, XID, type Request } from './requests.js'
import type { Proof } from './session.js'

/** What a session shows to its next server. */
export interface Credentials {
  /** 0n: there is no session yet. */
  readonly id: bigint
  readonly password: Buffer
}

/** What a server gives in return. */
export interface Welcome extends Credentials {
  readonly timeoutMs: number
}

/** Where a connection goes, and what it says first. */
export interface Hello {
  readonly server: Endpoint
  /** Undefined: no TLS. */
  readonly tls: ConnectionOptions | undefined
  readonly credentials: Credentials
  /** Asked for as the session's time-out. */
  readonly timeoutMs: number
  /** The last transaction that was seen: a server that is behind refuses. */
  readonly lastZxid: bigint
  /** For the way there and the answer. */
  readonly limitMs: number
}

/** The events of a connection. */
export interface ConnectionEvents {
  /** A watched node has changed: the event's number, and the path on the server. */
  onEvent(event: number, path: string): void
  /** The connection was lost after its handshake. Pending requests reject after this call. */
  onLost(cause: Error): void
}

/** An answer, and what it proves if it is that of a write. */
export interface Answer<T> {
  readonly value: T
  readonly proof: Proof
}

/** A request on its way. */
interface Asked {
  readonly xid: number
  readonly request: Request<unknown>
  readonly proof: Proof
  readonly resolve: (value: unknown) => void
  readonly reject: (error: ZooKeeperError) => void
}

/** The server's own limit, unless its operator has raised `jute.maxbuffer`: it hangs up on whoever sends more. */
const LONGEST_REQUEST = 0xfffff
const LENGTH_SIZE = 4
const PROTOCOL_VERSION = 0
const READ_ONLY = false
const NO_SESSION = 0n
const HIGHEST_INT = 2 ** 31 - 1
const SESSION_MOVED = -118

/** One connection to one server, used until it breaks. It keeps the process alive while an answer is due, and no longer. */
export class Connection {
  /** What the server gives; rejects if it does not greet in time, or with `SessionExpired`. */
  readonly greeted: Promise<Welcome>
  #welcome: (given: Welcome) => void = () => undefined
  #refuse: (cause: Error) => void = () => undefined
  readonly #hello: Hello
  readonly #clock: Clock
  readonly #events: ConnectionEvents
  readonly #socket: Socket
  readonly #splitter = new FrameSplitter()
  readonly #asked: Asked[] = []
  /** When the pings were sent that have no answer yet. */
  readonly #pings: Moment[] = []
  #state: 'greeting' | 'open' | 'gone' = 'greeting'
  #isMute = false
  #timer: Timer
  #timeoutMs: number
  /** Pings that were answered. */
  #heard: readonly Heard[] = []
  #lastXid = 0
  #lastZxid: bigint

  constructor(hello: Hello, clock: Clock, events: ConnectionEvents) {
    this.#hello = hello
    this.#clock = clock
    this.#events = events
    this.#lastZxid = hello.lastZxid
    this.#timeoutMs = hello.timeoutMs
    this.greeted = new Promise((resolve, reject) => {
      this.#welcome = resolve
      this.#refuse = reject
    })
    this.greeted.catch(() => undefined)
    const late = (): void => {
      this.#isMute = true
      this.close(new Error(`the handshake timed out after ${Math.ceil(hello.limitMs)} ms`))
    }
    // If this throws, no timer is left behind.
    this.#socket = this.#connect(hello)
    this.#timer = clock.setTimer(late, hello.limitMs, false)
  }

  /** Whether requests may be sent. */
  get isOpen(): boolean {
    return this.#state === 'open'
  }

  /** Whether it was given up since the server said nothing at all. */
  get isMute(): boolean {
    return this.#isMute
  }

  /** The last transaction of which an answer has told. */
  get lastZxid(): bigint {
    return this.#lastZxid
  }

  /** Sends a request behind those before it. Rejects with {@link ZooKeeperError}. */
  request<T>(request: Request<T>): Promise<Answer<T>> {
    if (this.#state !== 'open') return Promise.reject(lossOf(request.what, 'not-applied'))
    const xid = request.xid ?? this.#nextXid()
    const frame = frameOf(request, xid)
    const size = frame.length - LENGTH_SIZE
    if (size > LONGEST_REQUEST) return Promise.reject(requestTooLarge(request, size))
    const proof = proofOf(this.#heard, this.#now(), this.#timeoutMs)
    this.#write(frame)
    if (this.#asked.length === 0) this.#socket.ref()
    return new Promise((resolve, reject) => {
      const answer = (value: unknown): void => resolve({ value: value as T, proof })
      this.#asked.push({ xid, request, proof, resolve: answer, reject })
    })
  }

  /** Ends it, and tells so with this cause. */
  close(cause: Error): void {
    const was = this.#state
    if (was === 'gone') return
    this.#state = 'gone'
    this.#timer.cancel()
    this.#socket.destroy()
    this.#refuse(cause)
    if (was === 'open') this.#events.onLost(cause)
    for (const { request, reject } of this.#asked.splice(0))
      reject(lossOf(request.what, request.isWrite ? 'unknown' : 'not-applied', cause))
  }

  #connect({ server, tls }: Hello): Socket {
    const socket = dial(server, tls)
    socket.unref()
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => this.#greet())
    socket.on('data', (chunk: Buffer) => this.#take(chunk))
    socket.on('error', (error: Error) => (isReset(error) ? this.#closedByServer(error) : this.close(error)))
    socket.on('close', () => this.#closedByServer())
    return socket
  }

  #closedByServer(cause?: Error): void {
    const { server, tls } = this.#hello
    if (this.#state === 'greeting') this.close(new HandshakeDroppedError(server, tls, cause))
    else this.close(new Error('the server dropped the connection', cause && { cause }))
  }

  #greet(): void {
    const { credentials, timeoutMs } = this.#hello
    this.#heard = greeted(this.#now())
    const hello = new JuteWriter().int(PROTOCOL_VERSION).long(this.#lastZxid)
    hello
      .int(Math.min(Math.ceil(timeoutMs), HIGHEST_INT))
      .long(credentials.id)
      .buffer(credentials.password)
    this.#write(hello.bool(READ_ONLY).frame())
  }

  /** The requests of one turn of the event loop leave together. */
  #write(frame: Buffer): void {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork()
      process.nextTick(() => this.#socket.uncork())
    }
    this.#socket.write(frame)
  }

  #now(): Moment {
    return { atMs: this.#clock.now(), wallMs: this.#clock.wall() }
  }

  #nextXid(): number {
    this.#lastXid = this.#lastXid === HIGHEST_INT ? 1 : this.#lastXid + 1
    return this.#lastXid
  }

  /** What came while this process stood still is read before the server is judged. */
  #pingLater(): void {
    const ping = (): void => void setImmediate(() => this.#ping())
    this.#timer = this.#clock.setTimer(ping, pingEveryMs(this.#timeoutMs), false)
  }

  #ping(): void {
    if (this.#state === 'gone') return
    const now = this.#now()
    const unanswered = [this.#asked[0]?.proof.sentAtMs, this.#pings[0]?.atMs]
    const silentMs = now.atMs - Math.min(...unanswered.map((atMs) => atMs ?? now.atMs))
    if (silentMs > silenceMs(this.#timeoutMs)) {
      this.close(new Error(`the server sent no answer for ${Math.floor(silentMs)} ms`))
      return
    }
    this.#pings.push(now)
    this.#write(frameOf(PING, XID.ping))
    this.#pingLater()
  }

  #take(chunk: Buffer): void {
    try {
      for (const frame of this.#splitter.take(chunk)) {
        if (this.#state === 'greeting') this.#readGreeting(new JuteReader(frame.bytes))
        else if (this.#state === 'open') this.#readMessage(frame)
      }
    } catch (error) {
      this.close(error as Error)
    }
  }

  /** Some servers give a new session in silence when the old one is over. */
  #readGreeting(from: JuteReader): void {
    from.int()
    const given = { timeoutMs: from.int(), id: from.long(), password: from.buffer() }
    const wantedId = this.#hello.credentials.id
    if (given.timeoutMs <= 0 || (wantedId !== NO_SESSION && given.id !== wantedId))
      throw new ZooKeeperError('SessionExpired', 'The ZooKeeper session has expired')
    this.#timer.cancel()
    this.#timeoutMs = given.timeoutMs
    this.#state = 'open'
    // No ping before the login: some servers want that first.
    this.#pingLater()
    this.#welcome(given)
  }

  #readMessage({ bytes, size }: Frame): void {
    const from = new JuteReader(bytes)
    const [xid, zxid, error] = [from.int(), from.long(), from.int()]
    if (xid === XID.ping) this.#readPing()
    else if (xid === XID.event) this.#readEvent(from)
    else {
      if (zxid > this.#lastZxid) this.#lastZxid = zxid
      this.#readAnswer(xid, (request) => {
        if (error === SESSION_MOVED)
          throw new Error('the session has moved to another connection (SessionMoved)')
        if (error !== 0) return errorOfCode(error, request.what)
        return size > LONGEST_FRAME ? replyTooLarge(request, size) : resultOf(request, from)
      })
    }
  }

  #readPing(): void {
    const sent = this.#pings.shift()
    if (sent === undefined) throw new Error('the server answered a ping that was not sent')
    this.#heard = heard(this.#heard, { sent, answeredAtMs: this.#clock.now() }, this.#timeoutMs)
  }

  #readEvent(from: JuteReader): void {
    const event = from.int()
    from.int()
    this.#events.onEvent(event, from.string())
  }

  /** Replies arrive in request order. If `decode` throws, the request stays pending and is rejected with the connection. */
  #readAnswer(xid: number, decode: (request: Request<unknown>) => unknown): void {
    const [asked] = this.#asked
    if (asked?.xid !== xid) throw new Error(`the server answered request ${xid} out of order`)
    const answer = decode(asked.request)
    this.#asked.shift()
    if (this.#asked.length === 0) this.#socket.unref()
    if (answer instanceof ZooKeeperError) asked.reject(answer)
    else asked.resolve(answer)
  }
}

function frameOf(request: Request<unknown>, xid: number): Buffer {
  const frame = new JuteWriter().int(xid).int(request.op)
  request.write(frame)
  return frame.frame()
}

/** The answer to a `multi` has the error of a step inside. */
function resultOf(request: Request<unknown>, from: JuteReader): unknown {
  try {
    return request.read(from)
  } catch (error) {
    if (error instanceof ZooKeeperError) return error
    throw error
  }
}

function requestTooLarge({ what }: Request<unknown>, size: number): ZooKeeperError {
  const why = `${size} bytes, and ZooKeeper accepts at most ${LONGEST_REQUEST} (jute.maxbuffer)`
  return new ZooKeeperError('TooLarge', `The request is too large to ${what}: ${why}`)
}

function replyTooLarge({ what }: Request<unknown>, size: number): ZooKeeperError {
  const why = `${size} bytes, and Holdfast reads at most ${LONGEST_FRAME}`
  const hint = 'Unused lock nodes pile up if new names appear faster than znode.container.maxPerMinute'
  return new ZooKeeperError('TooLarge', `ZooKeeper's reply is too large to ${what}: ${why}. ${hint}`)
}

/** The error for a request that has no answer, since there is no connection any more. */
export function lossOf(what: string, outcome: 'not-applied' | 'unknown', cause?: Error): ZooKeeperError {
  const why = cause === undefined ? '' : `: ${cause.message}`
  return new ZooKeeperError('ConnectionLoss', `No connection to ZooKeeper to ${what}${why}`, {
    outcome,
    cause,
  })
}
