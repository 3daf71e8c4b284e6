import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { Clock, Timer } from '../../../util/clock.ts'
import { setReplyTimer } from '../../../util/timeouts.ts'
import { afterTick } from '../../../util/defer.ts'
import { HandshakeDroppedError } from './connect-failures.ts'
import { dial, isConnectionReset, type Endpoint } from './endpoints.ts'
import { serverError, ZooKeeperError } from './errors.ts'
import { FrameSplitter, JuteReader, JuteWriter, MAX_FRAME_BYTES, type Frame } from './jute.ts'
import {
  initialAnsweredPings,
  recordPing,
  pingIntervalMs,
  validityOfWrite,
  type AnsweredPing,
  type ClockReading,
} from './session-validity.ts'
import type { ReplyTimeout } from './reply-timeout.ts'
import { PING, XID, type Request } from './requests.ts'
import type { SessionValidity } from './session.ts'

/** The id and password with which a session resumes on a new connection. */
export interface SessionCredentials {
  /** `0n` requests a new session. */
  readonly id: bigint
  readonly password: Buffer
}

/** The server's reply to the handshake, with the negotiated session timeout. */
export interface ConnectResponse extends SessionCredentials {
  readonly timeoutMs: number
}

/** The server to connect to, and the contents of the handshake. */
export interface ConnectParameters {
  readonly server: Endpoint
  /** Undefined for a plain TCP connection. */
  readonly tls: ConnectionOptions | undefined
  readonly credentials: SessionCredentials
  /** The session timeout to request. */
  readonly sessionTimeoutMs: number
  /**
   * The highest transaction id (zxid) that the client has seen. A server with older data rejects the client.
   */
  readonly lastZxid: bigint
  /** The time allowed for connecting and waiting for the handshake's reply. */
  readonly handshakeTimeoutMs: number
  /** Shared by all connections of a session. */
  readonly replyTimeout: ReplyTimeout
}

/** The callbacks through which a connection reports to its session. */
export interface ConnectionEvents {
  /** A watch has fired. `event` is ZooKeeper's event type, and `path` includes the root. */
  onEvent(event: number, path: string): void
  /** A request that was sent at `sentAtMs` has been answered, with a result or an error. */
  onReply?(sentAtMs: number): void
  /** The connection was lost after its handshake. Pending requests reject after this call. */
  onLost(cause: Error): void
}

/**
 * A decoded reply. If the request was a write, `validity` says how long the session is guaranteed to live.
 */
export interface Reply<T> {
  readonly value: T
  readonly validity: SessionValidity
}

/** A request that was sent and awaits its reply. */
interface PendingRequest {
  readonly xid: number
  readonly request: Request<unknown>
  readonly validity: SessionValidity
  readonly resolve: (value: unknown) => void
  readonly reject: (error: ZooKeeperError) => void
}

/** The default `jute.maxbuffer`. A server closes the connection on a larger request. */
const MAX_REQUEST_BYTES = 0xfffff
const LENGTH_PREFIX_BYTES = 4
const PROTOCOL_VERSION = 0
const ALLOW_READ_ONLY_SERVER = false
const NO_SESSION = 0n
const MAX_INT32 = 2 ** 31 - 1
const SESSION_MOVED = -118

/**
 * One connection to one server, used until it fails. It keeps the process alive only while a request is
 * pending.
 */
export class Connection {
  /**
   * The result of the handshake. Resolves with the server's reply. Rejects if the handshake fails or times
   * out, or if the session has expired.
   */
  readonly handshake: Promise<ConnectResponse>
  #resolveHandshake: (response: ConnectResponse) => void = () => undefined
  #rejectHandshake: (cause: Error) => void = () => undefined
  readonly #parameters: ConnectParameters
  readonly #clock: Clock
  readonly #events: ConnectionEvents
  readonly #socket: Socket
  readonly #frameSplitter = new FrameSplitter()
  readonly #pendingRequests: PendingRequest[] = []
  /** The send times of the pings that await a reply, oldest first. */
  readonly #unansweredPingTimes: ClockReading[] = []
  #state: 'handshake' | 'open' | 'closed' = 'handshake'
  #handshakeTimedOut = false
  #timer: Timer
  #sessionTimeoutMs: number
  #answeredPings: readonly AnsweredPing[] = []
  #lastXid = 0
  #lastZxid: bigint

  constructor(parameters: ConnectParameters, clock: Clock, events: ConnectionEvents) {
    this.#parameters = parameters
    this.#clock = clock
    this.#events = events
    this.#lastZxid = parameters.lastZxid
    this.#sessionTimeoutMs = parameters.sessionTimeoutMs
    this.handshake = new Promise((resolve, reject) => {
      this.#resolveHandshake = resolve
      this.#rejectHandshake = reject
    })
    this.handshake.catch(() => undefined)
    const onTimeout = (): void => {
      this.#handshakeTimedOut = true
      this.close(new Error(`the handshake timed out after ${Math.ceil(parameters.handshakeTimeoutMs)} ms`))
    }
    // Connect before starting the timer, so that no timer leaks if connecting throws.
    this.#socket = this.#connect(parameters)
    this.#timer = setReplyTimer(onTimeout, parameters.handshakeTimeoutMs, { clock, keepAlive: false })
  }

  /** Whether requests may be sent. */
  get isOpen(): boolean {
    return this.#state === 'open'
  }

  /** Whether the connection was closed because the handshake did not complete in time. */
  get handshakeTimedOut(): boolean {
    return this.#handshakeTimedOut
  }

  /** The highest zxid seen in a reply. */
  get lastZxid(): bigint {
    return this.#lastZxid
  }

  /** Sends a request without waiting for earlier replies. Rejects with {@link ZooKeeperError}. */
  request<T>(request: Request<T>): Promise<Reply<T>> {
    if (this.#state !== 'open') return Promise.reject(connectionLossError(request.description, 'not-applied'))
    const xid = request.xid ?? this.#nextXid()
    const frame = encodeRequest(request, xid)
    const size = frame.length - LENGTH_PREFIX_BYTES
    if (size > MAX_REQUEST_BYTES) return Promise.reject(requestTooLargeError(request, size))
    const validity = validityOfWrite(this.#answeredPings, this.#now(), this.#sessionTimeoutMs)
    this.#write(frame)
    if (this.#pendingRequests.length === 0) this.#socket.ref()
    return new Promise((resolve, reject) => {
      const onReply = (value: unknown): void => resolve({ value: value as T, validity })
      this.#pendingRequests.push({ xid, request, validity, resolve: onReply, reject })
    })
  }

  /** Destroys the socket, and rejects the handshake and all pending requests with this cause. */
  close(cause: Error): void {
    const previousState = this.#state
    if (previousState === 'closed') return
    this.#state = 'closed'
    this.#timer.cancel()
    this.#socket.destroy()
    this.#rejectHandshake(cause)
    if (previousState === 'open') this.#events.onLost(cause)
    for (const { request, reject } of this.#pendingRequests.splice(0))
      reject(connectionLossError(request.description, request.isWrite ? 'unknown' : 'not-applied', cause))
  }

  #connect({ server, tls }: ConnectParameters): Socket {
    const socket = dial(server, tls)
    socket.unref()
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => this.#sendConnectRequest())
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('error', (error: Error) =>
      isConnectionReset(error) ? this.#onClosedByServer(error) : this.close(error),
    )
    socket.on('close', () => this.#onClosedByServer())
    return socket
  }

  #onClosedByServer(cause?: Error): void {
    const { server, tls } = this.#parameters
    if (this.#state === 'handshake') this.close(new HandshakeDroppedError(server, tls, cause))
    else this.close(new Error('the server dropped the connection', cause && { cause }))
  }

  #sendConnectRequest(): void {
    const { credentials, sessionTimeoutMs } = this.#parameters
    this.#answeredPings = initialAnsweredPings(this.#now())
    const request = new JuteWriter().int(PROTOCOL_VERSION).long(this.#lastZxid)
    request
      .int(Math.min(Math.ceil(sessionTimeoutMs), MAX_INT32))
      .long(credentials.id)
      .buffer(credentials.password)
    this.#write(request.bool(ALLOW_READ_ONLY_SERVER).frame())
  }

  /** Corks the socket, so that the requests of one tick are sent in one write. */
  #write(frame: Buffer): void {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork()
      afterTick(() => this.#socket.uncork())
    }
    this.#socket.write(frame)
  }

  #now(): ClockReading {
    return { monotonicMs: this.#clock.now(), wallMs: this.#clock.wall() }
  }

  #nextXid(): number {
    this.#lastXid = this.#lastXid === MAX_INT32 ? 1 : this.#lastXid + 1
    return this.#lastXid
  }

  /**
   * Schedules the next ping, which also checks whether the server has gone silent. `setImmediate` lets Node
   * read waiting replies first, so that a pause of this process is not blamed on the server.
   */
  #schedulePing(): void {
    const ping = (): void => void setImmediate(() => this.#ping())
    this.#timer = this.#clock.setTimer(ping, pingIntervalMs(this.#sessionTimeoutMs), false)
  }

  #ping(): void {
    if (this.#state === 'closed') return
    const now = this.#now()
    const unansweredSendTimes = [
      this.#pendingRequests[0]?.validity.sentAtMs,
      this.#unansweredPingTimes[0]?.monotonicMs,
    ]
    const serverSilenceMs =
      now.monotonicMs - Math.min(...unansweredSendTimes.map((sentAtMs) => sentAtMs ?? now.monotonicMs))
    if (
      this.#parameters.replyTimeout.recordSilence(serverSilenceMs, now.monotonicMs, this.#sessionTimeoutMs)
    ) {
      this.close(new Error(`the server sent no answer for ${Math.floor(serverSilenceMs)} ms`))
      return
    }
    this.#unansweredPingTimes.push(now)
    this.#write(encodeRequest(PING, XID.ping))
    this.#schedulePing()
  }

  #onData(chunk: Buffer): void {
    try {
      for (const frame of this.#frameSplitter.push(chunk)) {
        if (this.#state === 'handshake') this.#readConnectResponse(new JuteReader(frame.bytes))
        else if (this.#state === 'open') this.#readMessage(frame)
      }
    } catch (error) {
      this.close(error as Error)
    }
  }

  /**
   * Reads the handshake reply. If the reply has a different session id than we requested, the session is
   * treated as expired, because some servers silently replace an expired session with a new one.
   */
  #readConnectResponse(reader: JuteReader): void {
    reader.int()
    const response = { timeoutMs: reader.int(), id: reader.long(), password: reader.buffer() }
    const requestedId = this.#parameters.credentials.id
    if (response.timeoutMs <= 0 || (requestedId !== NO_SESSION && response.id !== requestedId))
      throw new ZooKeeperError('SessionExpired', 'The ZooKeeper session has expired')
    this.#timer.cancel()
    this.#sessionTimeoutMs = response.timeoutMs
    this.#state = 'open'
    // Do not ping at once: some servers require the login as the first request.
    this.#schedulePing()
    this.#resolveHandshake(response)
  }

  #readMessage({ bytes, size }: Frame): void {
    const reader = new JuteReader(bytes)
    const [xid, zxid, error] = [reader.int(), reader.long(), reader.int()]
    if (xid === XID.ping) this.#readPing()
    else if (xid === XID.event) this.#readEvent(reader)
    else {
      if (zxid > this.#lastZxid) this.#lastZxid = zxid
      this.#readReply(xid, (request) => {
        if (error === SESSION_MOVED)
          throw new Error('the session has moved to another connection (SessionMoved)')
        if (error !== 0) return serverError(error, request.description)
        return size > MAX_FRAME_BYTES ? replyTooLargeError(request, size) : decodeResult(request, reader)
      })
    }
  }

  #readPing(): void {
    const pingSentAt = this.#unansweredPingTimes.shift()
    if (pingSentAt === undefined) throw new Error('the server answered a ping that was not sent')
    this.#answeredPings = recordPing(
      this.#answeredPings,
      { sent: pingSentAt, answeredAtMs: this.#clock.now() },
      this.#sessionTimeoutMs,
    )
  }

  #readEvent(reader: JuteReader): void {
    const event = reader.int()
    reader.int()
    this.#events.onEvent(event, reader.string())
  }

  /**
   * Settles the oldest pending request, since replies arrive in order. If `decode` throws, the request stays pending
   * and is rejected when the connection closes.
   */
  #readReply(xid: number, decode: (request: Request<unknown>) => unknown): void {
    const [pendingRequest] = this.#pendingRequests
    if (pendingRequest?.xid !== xid) throw new Error(`the server answered request ${xid} out of order`)
    const result = decode(pendingRequest.request)
    this.#pendingRequests.shift()
    if (pendingRequest.request.isWrite) {
      const durationMs = this.#clock.now() - pendingRequest.validity.sentAtMs
      this.#parameters.replyTimeout.recordWrite(durationMs, this.#sessionTimeoutMs)
    }
    if (this.#pendingRequests.length === 0) this.#socket.unref()
    this.#events.onReply?.(pendingRequest.validity.sentAtMs)
    if (result instanceof ZooKeeperError) pendingRequest.reject(result)
    else pendingRequest.resolve(result)
  }
}

function encodeRequest(request: Request<unknown>, xid: number): Buffer {
  const frame = new JuteWriter().int(xid).int(request.op)
  request.write(frame)
  return frame.frame()
}

/**
 * Decodes a reply. Decoding a failed `multi` throws a {@link ZooKeeperError}, which is caught and returned.
 * Any other error is rethrown, and closes the connection.
 */
function decodeResult(request: Request<unknown>, reader: JuteReader): unknown {
  try {
    return request.read(reader)
  } catch (error) {
    if (error instanceof ZooKeeperError) return error
    throw error
  }
}

function requestTooLargeError({ description }: Request<unknown>, size: number): ZooKeeperError {
  const reason = `${size} bytes, and ZooKeeper accepts at most ${MAX_REQUEST_BYTES} (jute.maxbuffer)`
  return new ZooKeeperError('TooLarge', `The request is too large to ${description}: ${reason}`)
}

function replyTooLargeError({ description }: Request<unknown>, size: number): ZooKeeperError {
  const reason = `${size} bytes, and Holdfast reads at most ${MAX_FRAME_BYTES}`
  const hint =
    'Unused lock nodes pile up if new lock names appear faster than the servers remove old ones (znode.container.maxPerMinute)'
  return new ZooKeeperError(
    'TooLarge',
    `ZooKeeper's reply is too large to ${description}: ${reason}. ${hint}`,
  )
}

/** Builds the error for a request that could not be sent or answered for lack of a connection. */
export function connectionLossError(
  description: string,
  outcome: 'not-applied' | 'unknown',
  cause?: Error,
): ZooKeeperError {
  const reason = cause === undefined ? '' : `: ${cause.message}`
  return new ZooKeeperError('ConnectionLoss', `No connection to ZooKeeper to ${description}${reason}`, {
    outcome,
    cause,
  })
}
