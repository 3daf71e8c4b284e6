import { pause, type Clock } from '../../../util/clock.ts'
import { setReplyTimer, withTimeout } from '../../../util/timeouts.ts'
import { Connection, connectionLossError, type Reply, type ConnectResponse } from './connection.ts'
import { inheritAcl, NAMED_ACLS, type Acl } from './acl.ts'
import { ConnectFailures } from './connect-failures.ts'
import { LookupTimeoutError, type Endpoint } from './endpoints.ts'
import { hasCode, ZooKeeperError } from './errors.ts'
import { logIn, type Login } from './login.ts'
import { EphemeralTracker } from './ephemeral-tracker.ts'
import { ReplyTimeout } from './reply-timeout.ts'
import { replyTimeoutMs } from './session-validity.ts'
import { CLOSE, getAcl, NodeRequests, setWatches, type Request } from './requests.ts'
import { ServerList } from './server-list.ts'
import type {
  Children,
  CreatedNode,
  CreateMode,
  NodeData,
  SessionValidity,
  SessionListener,
  SessionConfig,
  Stat,
  MultiOp,
  MultiOpResult,
  Watcher,
  WriteResult,
  SessionState,
} from './session.ts'
import { Watches } from './watches.ts'

const NO_PASSWORD = Buffer.alloc(16)
const NO_DATA = Buffer.alloc(0)
/** The maximum total path length in one `setWatches` request. The Java client uses a similar limit. */
const MAX_WATCH_BATCH_CHARS = 100_000
const CLOSE_TIMEOUT_MS = 2_000
/**
 * The first handshake timeout is short, because a server that is still starting may accept a connection and never
 * answer.
 */
const INITIAL_HANDSHAKE_TIMEOUT_MS = 2_000
/**
 * After each reconnect, the client lists its ephemeral nodes to find any that a restore from backup has
 * brought back. It stops doing so after this many failures. Old servers respond to that request
 * (`getEphemerals`) by closing the connection, so the client would otherwise reconnect forever.
 */
const MAX_FAILED_RESTORE_CHECKS = 2

/**
 * One session with a ZooKeeper ensemble, as returned by `openSession`. An ended session is never revived: the
 * caller must open a new one and recreate its ephemeral nodes and watches.
 *
 * - **Order.** Requests are sent in call order, and the server executes them in that order. Calls
 *   with no `await` between them are pipelined.
 * - **Timeouts.** Every request settles within a quarter of `timeoutMs`, because the client disconnects from a server
 *   that does not respond. Without a connection, requests reject at once: see {@link ClientSession.whenUp}.
 * - **Paths** are relative to the address's root (`/holdfast` by default): `/orders` is
 *   `/holdfast/orders` on the server.
 *
 * Methods reject only with {@link ZooKeeperError}.
 *
 * The session reconnects to the next server whenever the connection fails:
 *
 *   down ──handshake and login succeed──▶ up ──connection lost──▶ down
 *   down, up ──a server reports expiry, or close()──▶ ended
 */
export class ClientSession {
  readonly #config: SessionConfig
  readonly #clock: Clock
  readonly #login: Login | undefined
  readonly #servers: ServerList
  #requests: NodeRequests
  readonly #watches = new Watches()
  readonly #ephemeralTracker = new EphemeralTracker()
  readonly #failures = new ConnectFailures()
  readonly #replyTimeout = new ReplyTimeout()
  readonly #listeners = new Set<SessionListener>()
  #connectResponse: ConnectResponse
  /** The open connection, or the current connection attempt. */
  #connection: Connection | undefined
  #lastZxid = 0n
  #state: SessionState = 'down'
  #downSinceMs: number
  #hasEverConnected = false
  #endReason: ZooKeeperError | undefined
  #closePromise: Promise<void> | undefined
  #validity: SessionValidity | undefined
  #lastError: Error | undefined
  /** Why the ACL for new nodes is unknown. Requests that create a node fail with this error, and others work. */
  #aclError: ZooKeeperError | undefined
  /** The number of handshakes and DNS lookups that have timed out since the last successful connection. */
  #timedOutAttemptCount = 0
  #failedRestoreCheckCount = 0

  /** Starts connecting immediately. */
  constructor(config: SessionConfig) {
    const { address, login = 'digest' } = config
    const { user, password = '' } = address
    this.#config = config
    this.#clock = config.clock
    this.#login = user === undefined ? undefined : { user, password, method: login }
    this.#servers = new ServerList(address.servers)
    this.#requests = new NodeRequests(address.root, NAMED_ACLS[config.acl ?? 'open'])
    this.#connectResponse = { id: 0n, password: NO_PASSWORD, timeoutMs: config.timeoutMs }
    this.#downSinceMs = this.#clock.now()
    void this.#connect()
  }

  /** The session's id, which its nodes show as `ephemeralOwner`. */
  get id(): bigint {
    return this.#connectResponse.id
  }

  /** The negotiated session timeout. Each new connection negotiates it again. */
  get timeoutMs(): number {
    return this.#connectResponse.timeoutMs
  }

  get state(): SessionState {
    return this.#state
  }

  /**
   * How long the session is guaranteed to live, based on the last committed write. Undefined before any
   * write.
   */
  get validity(): SessionValidity | undefined {
    return this.#validity
  }

  /** Why the session is disconnected, for error messages. A successful connection clears it. */
  get lastError(): Error | undefined {
    return this.#lastError
  }

  /**
   * Returns the most precise reason why connecting fails. Unlike `lastError`, this first queries the status
   * of each server that dropped the handshake.
   */
  async diagnose(): Promise<Error | undefined> {
    return (await this.#failures.diagnose()) ?? this.#lastError
  }

  /** Creates a znode (`create2` or `createContainer`). */
  create(path: string, data: Uint8Array, mode: CreateMode): Promise<WriteResult<CreatedNode>> {
    if (this.#aclError !== undefined) return this.#refuseCreate(this.#aclError)
    const reply = this.#write(this.#requests.create(path, data, mode))
    this.#ephemeralTracker.track(
      [{ op: 'create', path, data, mode }],
      reply.then((created) => [created]),
    )
    return reply
  }

  /** Replaces a znode's data, if it has the given `version`. `stat.mzxid` is the zxid of this write. */
  setData(path: string, data: Uint8Array, version?: number): Promise<WriteResult<{ readonly stat: Stat }>> {
    return this.#write(this.#requests.setData(path, data, version))
  }

  /** Deletes a znode, if it has the given `version`. */
  delete(path: string, version?: number): Promise<WriteResult<object>> {
    const reply = this.#write(this.#requests.delete(path, version))
    this.#ephemeralTracker.track(
      [{ op: 'delete', path }],
      reply.then(() => []),
    )
    return reply
  }

  /**
   * Applies all operations atomically. On failure, the error has the failed operation's code and `opIndex`. A
   * successful reply shows that the session is alive, provided that `ops` is not empty.
   */
  multi(ops: readonly MultiOp[]): Promise<WriteResult<{ readonly results: readonly MultiOpResult[] }>> {
    // Answer an empty `multi` locally, and report no guarantee that the session is alive. A server would
    // accept an empty `multi` even from an expired session.
    if (ops.length === 0)
      return Promise.resolve({ results: [], validity: { sentAtMs: this.#clock.now(), durationMs: 0 } })
    if (this.#aclError !== undefined && ops.some(({ op }) => op === 'create'))
      return this.#refuseCreate(this.#aclError)
    const reply = this.#write(this.#requests.multi(ops))
    this.#ephemeralTracker.track(
      ops,
      reply.then(({ results }) => results),
    )
    return reply
  }

  /** Lists a znode's children in no particular order (`getChildren2`). The result may lag behind the leader. */
  children(path: string, watcher?: Watcher): Promise<Children> {
    const registerWatch =
      watcher && (() => this.#watches.add('children', this.#requests.serverPath(path), watcher))
    return this.#read(this.#requests.children(path, watcher !== undefined), registerWatch)
  }

  /** Reads a znode's data. The result may lag behind the leader. */
  getData(path: string, watcher?: Watcher): Promise<NodeData> {
    const registerWatch =
      watcher && (() => this.#watches.add('data', this.#requests.serverPath(path), watcher))
    return this.#read(this.#requests.getData(path, watcher !== undefined), registerWatch)
  }

  /** Makes the server catch up with the leader, so that later reads see all previously committed writes. */
  async sync(path: string): Promise<void> {
    await this.send(this.#requests.sync(path))
  }

  /**
   * Creates the root and its ancestors. Creating an ancestor that already exists can fail with `NoAuth`
   * instead of `NodeExists`, because the server checks the parent's ACL first.
   */
  async ensureRoot(): Promise<void> {
    const rootSegments = this.#config.address.root.split('/')
    let permissionError: ZooKeeperError | undefined
    for (let depth = 2; depth <= rootSegments.length; depth++) {
      try {
        const requests = new NodeRequests(
          '',
          await this.#aclBelow(rootSegments.slice(0, depth - 1).join('/')),
        )
        await this.send(requests.create(rootSegments.slice(0, depth).join('/'), NO_DATA, 'persistent'))
        permissionError = undefined
      } catch (error) {
        if (hasCode(error, 'NoAuth', 'InvalidACL')) permissionError = error
        else if (hasCode(error, 'NoNode')) throw permissionError ?? error
        else if (!hasCode(error, 'NodeExists')) throw error
        else permissionError = undefined
      }
    }
    if (permissionError !== undefined && !(await this.hasRoot())) throw permissionError
    await this.adoptAcl()
  }

  /** Reads the ACL from which the nodes that this session creates get theirs. */
  async adoptAcl(serverPath: string = this.#config.address.root): Promise<void> {
    try {
      this.#requests = new NodeRequests(this.#config.address.root, await this.#aclBelow(serverPath))
      this.#aclError = undefined
    } catch (error) {
      if (!hasCode(error, 'NoNode', 'NoAuth', 'InvalidACL')) throw error
      this.#aclError = error
    }
  }

  /** Reads the ACL again first: callers retry after `NoNode`, and somebody else may have created the root. */
  async #refuseCreate(error: ZooKeeperError): Promise<never> {
    if (error.code === 'NoNode') await this.adoptAcl()
    throw error
  }

  async #aclBelow(serverPath: string): Promise<Acl> {
    if (this.#config.acl !== undefined) return NAMED_ACLS[this.#config.acl]
    const path = serverPath === '' ? '/' : serverPath
    return inheritAcl(path, (await this.send(getAcl(path))).value, this.#login?.user)
  }

  /** Whether the root node exists. */
  async hasRoot(): Promise<boolean> {
    try {
      await this.getData('/')
      return true
    } catch (error) {
      if (hasCode(error, 'NoNode')) return false
      throw error
    }
  }

  /** Removes a watcher on the client side. Does nothing if it has already fired or was never set. */
  unwatch(path: string, watcher: Watcher): void {
    this.#watches.remove(this.#requests.serverPath(path), watcher)
  }

  /** Subscribes to changes of the session's state. Returns a function that unsubscribes. */
  listen(listener: SessionListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Resolves once the session is connected. Rejects after `timeoutMs`, or if the session ends. */
  whenUp(timeoutMs: number): Promise<void> {
    if (this.#state === 'up') return Promise.resolve()
    if (this.#endReason !== undefined) return Promise.reject(this.#endReason)
    return new Promise((resolve, reject) => {
      const settle = (settlePromise: () => void): void => {
        stopListening()
        timer.cancel()
        settlePromise()
      }
      const stopListening = this.listen({
        onUp: () => settle(resolve),
        onEnded: (reason) => settle(() => reject(reason)),
      })
      const onTimeout = (): void =>
        settle(() =>
          reject(
            connectionLossError(`open a session within ${timeoutMs} ms`, 'not-applied', this.#lastError),
          ),
        )
      const timer = setReplyTimer(onTimeout, timeoutMs, { clock: this.#clock, keepAlive: false })
    })
  }

  /**
   * Ends the session, which deletes its ephemeral nodes. Without a connection, the servers expire it after
   * `timeoutMs` instead. Waits at most two seconds for the server, and never rejects.
   */
  close(): Promise<void> {
    this.#closePromise ??= this.#closeSession()
    return this.#closePromise
  }

  async #closeSession(): Promise<void> {
    const isUp = this.#state === 'up'
    const reason = new ZooKeeperError('Closed', 'The ZooKeeper session was closed')
    this.#markEnded(reason)
    // The server answers pending requests before it closes the session.
    if (isUp && this.#connection !== undefined)
      await withTimeout(CLOSE_TIMEOUT_MS, this.#connection.request(CLOSE), true).catch(() => undefined)
    this.#connection?.close(reason)
  }

  async #write<T extends object>(request: Request<T>): Promise<WriteResult<T>> {
    const { value, validity } = await this.send(request)
    this.#validity = validity
    return { ...value, validity }
  }

  /**
   * Sends a read request. Registers the watch while the reply is decoded, because the next frame may already be the
   * watch event.
   */
  async #read<T>(request: Request<T>, registerWatch: (() => void) | undefined): Promise<T> {
    const read: Request<T>['read'] = (reader) => {
      const value = request.read(reader)
      registerWatch?.()
      return value
    }
    return (await this.send({ ...request, read })).value
  }

  /** Sends a request synchronously, so that requests keep the order of the calls. */
  async send<T>(request: Request<T>): Promise<Reply<T>> {
    if (this.#endReason !== undefined) throw this.#endReason
    if (this.#state !== 'up' || this.#connection === undefined)
      throw connectionLossError(request.description, 'not-applied', this.#lastError)
    try {
      return await this.#connection.request(request)
    } catch (error) {
      // A server that requires SASL rejects the first request with `AuthFailed`, and ends the session.
      if (hasCode(error, 'SessionExpired', 'AuthFailed')) this.#expire(error)
      throw error
    }
  }

  /** Tries one address after another until a server accepts the session, or the session has ended. */
  async #connect(): Promise<void> {
    while (this.#endReason === undefined) {
      let endpoint: Endpoint | undefined
      this.#connection = undefined
      try {
        endpoint = await this.#servers.next(this.#handshakeTimeoutMs())
        await this.#open(endpoint)
        return
      } catch (error) {
        this.#onAttemptFailed(endpoint, error as Error)
      }
      await this.#pause(this.#servers.recordFailure())
    }
  }

  #onAttemptFailed(endpoint: Endpoint | undefined, error: Error): void {
    this.#failures.add(endpoint, error, this.#servers.size)
    this.#lastError = this.#failures.summary()
    this.#connection?.close(error)
    if (this.#connection?.handshakeTimedOut === true || error instanceof LookupTimeoutError)
      this.#timedOutAttemptCount += 1
    if (hasCode(error, 'SessionExpired') || (hasCode(error, 'AuthFailed') && !this.#hasEverConnected))
      this.#expire(error)
  }

  async #open(server: Endpoint): Promise<void> {
    // The session may have been closed during the DNS lookup.
    if (this.#endReason !== undefined) return
    // After an outage longer than the session timeout, forget the last transaction id (zxid) seen. A rebuilt
    // or restored server has lower zxids, and would keep rejecting our handshake instead of reporting that
    // the session has expired.
    if (this.#clock.now() - this.#downSinceMs > this.timeoutMs) this.#lastZxid = 0n
    const parameters = {
      server,
      tls: this.#config.address.tls ? (this.#config.tls ?? {}) : undefined,
      credentials: this.#connectResponse,
      sessionTimeoutMs: this.#config.timeoutMs,
      lastZxid: this.#lastZxid,
      handshakeTimeoutMs: this.#handshakeTimeoutMs(),
      replyTimeout: this.#replyTimeout,
    }
    const connection = new Connection(parameters, this.#clock, {
      onEvent: (event, path) => this.#watches.dispatch(event, path),
      onReply: (sentAtMs) => {
        // A login advances no operation.
        if (this.#state === 'up') for (const listener of this.#listeners) listener.onReply?.(sentAtMs)
      },
      onLost: (cause) => this.#onConnectionLost(connection, cause),
    })
    this.#connection = connection
    this.#connectResponse = await connection.handshake
    if (this.#login !== undefined) await logIn(connection, this.#login)
    this.#useConnection(connection)
  }

  /**
   * Returns the handshake timeout. At first it is short enough to try every server within `openTimeoutMs`. It
   * doubles whenever all servers have timed out, since they may just be slow.
   */
  #handshakeTimeoutMs(): number {
    const { size } = this.#servers
    const initialTimeoutMs = Math.min(
      replyTimeoutMs(this.timeoutMs),
      this.#config.openTimeoutMs / size,
      INITIAL_HANDSHAKE_TIMEOUT_MS,
    )
    return Math.min(this.timeoutMs, initialTimeoutMs * 2 ** Math.floor(this.#timedOutAttemptCount / size))
  }

  /** Switches to a new connection. Restores the watches and sends a `sync` before any caller's request. */
  #useConnection(connection: Connection): void {
    // The server may have closed the connection right after it replied to the handshake or login.
    if (!connection.isOpen) throw new Error('the server dropped the connection')
    const isResumed = this.#hasEverConnected
    this.#state = 'up'
    this.#hasEverConnected = true
    this.#timedOutAttemptCount = 0
    this.#lastError = undefined
    this.#failures.clear()
    const ignore = (): void => undefined
    for (const batch of this.#watches.batches(MAX_WATCH_BATCH_CHARS))
      connection.request(setWatches(this.#lastZxid, batch)).catch(ignore)
    const syncReply = this.sync('/')
    syncReply.then(() => this.#servers.recordSuccess(), ignore)
    if (isResumed && this.#failedRestoreCheckCount < MAX_FAILED_RESTORE_CHECKS)
      this.#deleteRestoredNodes(syncReply).catch(ignore)
    for (const listener of [...this.#listeners]) listener.onUp?.()
  }

  /**
   * Deletes ephemeral nodes that this session had already deleted, but that reappeared because the servers
   * were restored from a backup. If this fails, it runs again after the next reconnect.
   */
  async #deleteRestoredNodes(syncReply: Promise<void>): Promise<void> {
    const findRestored = this.#ephemeralTracker.audit()
    await syncReply
    this.#failedRestoreCheckCount += 1
    const { value: listedPaths } = await this.send(this.#requests.ephemerals())
    this.#failedRestoreCheckCount = 0
    await Promise.all(findRestored(listedPaths).map((path) => this.delete(path)))
  }

  #onConnectionLost(connection: Connection, cause: Error): void {
    if (this.#state !== 'up' || connection !== this.#connection) return
    this.#state = 'down'
    this.#downSinceMs = this.#clock.now()
    this.#lastError = cause
    if (connection.lastZxid > this.#lastZxid) this.#lastZxid = connection.lastZxid
    for (const listener of [...this.#listeners]) listener.onDown?.(cause)
    void this.#pause(this.#servers.recordFailure()).then(() => this.#connect())
  }

  #expire(reason: ZooKeeperError): void {
    this.#markEnded(reason)
    this.#connection?.close(reason)
  }

  #markEnded(reason: ZooKeeperError): void {
    if (this.#endReason !== undefined) return
    this.#endReason = reason
    this.#state = 'ended'
    this.#watches.end()
    for (const listener of [...this.#listeners]) listener.onEnded?.(reason)
  }

  #pause(delayMs: number): Promise<void> {
    return delayMs === 0 ? Promise.resolve() : pause(this.#clock, delayMs, false)
  }
}
