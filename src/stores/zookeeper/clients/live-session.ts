import { pause, type Clock } from '../../../util/clock.js'
import { withTimeout } from '../../../util/timeouts.js'
import { Connection, lossOf, type Answer, type Welcome } from './connection.js'
import { ConnectFailures } from './connect-failures.js'
import { LookupTimeoutError, type Endpoint } from './endpoints.js'
import { hasCode, ZooKeeperError } from './errors.js'
import { logIn, type Login } from './login.js'
import { OwnNodes } from './ephemeral-tracker.js'
import { silenceMs } from './session-validity.js'
import { CLOSE, NodeRequests, setWatches, type Request } from './requests.js'
import { ServerList } from './server-list.js'
import type {
  Children,
  Created,
  CreateMode,
  NodeData,
  Proof,
  Session,
  SessionListener,
  SessionSettings,
  Stat,
  Step,
  StepResult,
  Watcher,
  Written,
} from './session.js'
import { Watches } from './watches.js'

const NO_PASSWORD = Buffer.alloc(16)
const NO_DATA = Buffer.alloc(0)
/** Java's client begins a new packet there, too. */
const LETTERS_OF_WATCHES = 100_000
const FAREWELL_MS = 2_000
/** A server that is being started may take a connection and never say anything on it. */
const GREETING_MS = 2_000
/** A server that does not support `getEphemerals` drops the connection, so it must not be asked on every reconnect. */
const MAX_FAILED_AUDITS = 2

/**
 * A session over one connection after the other:
 *
 *   down ──a server greets, and has the login──▶ up ──the connection breaks──▶ down
 *   down, up ──a server says that it has ended, or close()──▶ over
 */
export class LiveSession implements Session {
  readonly #settings: SessionSettings
  readonly #clock: Clock
  readonly #login: Login | undefined
  readonly #servers: ServerList
  readonly #nodes: NodeRequests
  readonly #watches = new Watches()
  readonly #own = new OwnNodes()
  readonly #failures = new ConnectFailures()
  readonly #listeners = new Set<SessionListener>()
  #given: Welcome
  /** The present one, or the one that may become it. */
  #connection: Connection | undefined
  #lastZxid = 0n
  #state: Session['state'] = 'down'
  #downSinceMs: number
  #wasUp = false
  /** Why it is over. */
  #end: ZooKeeperError | undefined
  #closed: Promise<void> | undefined
  #proof: Proof | undefined
  #trouble: Error | undefined
  /** How many servers in a row have said nothing. */
  #mute = 0
  #failedAudits = 0

  /** Looks for a server at once. */
  constructor(settings: SessionSettings) {
    const { address, login = 'digest' } = settings
    const { user, password = '' } = address
    this.#settings = settings
    this.#clock = settings.clock
    this.#login = user === undefined ? undefined : { user, password, by: login }
    this.#servers = new ServerList(address.servers)
    this.#nodes = new NodeRequests(address.root, settings.acl)
    this.#given = { id: 0n, password: NO_PASSWORD, timeoutMs: settings.timeoutMs }
    this.#downSinceMs = this.#clock.now()
    void this.#seek()
  }

  get id(): bigint {
    return this.#given.id
  }

  get timeoutMs(): number {
    return this.#given.timeoutMs
  }

  get state(): Session['state'] {
    return this.#state
  }

  get proof(): Proof | undefined {
    return this.#proof
  }

  get trouble(): Error | undefined {
    return this.#trouble
  }

  /** Like `trouble`, but first probes the servers that dropped the handshake. */
  async diagnose(): Promise<Error | undefined> {
    return (await this.#failures.diagnose()) ?? this.#trouble
  }

  create(path: string, data: Uint8Array, mode: CreateMode): Promise<Written<Created>> {
    const reply = this.#write(this.#nodes.create(path, data, mode))
    this.#own.track(
      [{ op: 'create', path, data, mode }],
      reply.then((created) => [created]),
    )
    return reply
  }

  setData(path: string, data: Uint8Array, version?: number): Promise<Written<{ readonly stat: Stat }>> {
    return this.#write(this.#nodes.setData(path, data, version))
  }

  delete(path: string, version?: number): Promise<Written<object>> {
    const reply = this.#write(this.#nodes.delete(path, version))
    this.#own.track(
      [{ op: 'delete', path }],
      reply.then(() => []),
    )
    return reply
  }

  multi(steps: readonly Step[]): Promise<Written<{ readonly results: readonly StepResult[] }>> {
    // A server would do nothing even in a session that is over.
    if (steps.length === 0)
      return Promise.resolve({ results: [], proof: { sentAtMs: this.#clock.now(), lastsMs: 0 } })
    const reply = this.#write(this.#nodes.multi(steps))
    this.#own.track(
      steps,
      reply.then(({ results }) => results),
    )
    return reply
  }

  children(path: string, watcher?: Watcher): Promise<Children> {
    const watch = watcher && (() => this.#watches.add('children', this.#nodes.at(path), watcher))
    return this.#read(this.#nodes.children(path, watcher !== undefined), watch)
  }

  getData(path: string, watcher?: Watcher): Promise<NodeData> {
    const watch = watcher && (() => this.#watches.add('data', this.#nodes.at(path), watcher))
    return this.#read(this.#nodes.getData(path, watcher !== undefined), watch)
  }

  async sync(path: string): Promise<void> {
    await this.ask(this.#nodes.sync(path))
  }

  /** The server checks the parent's ACL before it checks for the node, so an ancestor that exists may answer `NoAuth`. */
  async ensureRoot(): Promise<void> {
    const nodes = new NodeRequests('', this.#settings.acl)
    const names = this.#settings.address.root.split('/')
    let refusal: ZooKeeperError | undefined
    for (let depth = 2; depth <= names.length; depth++) {
      try {
        await this.ask(nodes.create(names.slice(0, depth).join('/'), NO_DATA, 'persistent'))
        refusal = undefined
      } catch (error) {
        if (hasCode(error, 'NoAuth')) refusal = error
        else if (hasCode(error, 'NoNode')) throw refusal ?? error
        else if (!hasCode(error, 'NodeExists')) throw error
        else refusal = undefined
      }
    }
    if (refusal !== undefined && !(await this.hasRoot())) throw refusal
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

  unwatch(path: string, watcher: Watcher): void {
    this.#watches.remove(this.#nodes.at(path), watcher)
  }

  listen(listener: SessionListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  whenUp(limitMs: number): Promise<void> {
    if (this.#state === 'up') return Promise.resolve()
    if (this.#end !== undefined) return Promise.reject(this.#end)
    return new Promise((resolve, reject) => {
      const settle = (then: () => void): void => {
        stop()
        timer.cancel()
        then()
      }
      const stop = this.listen({
        onUp: () => settle(resolve),
        onOver: (why) => settle(() => reject(why)),
      })
      const late = (): void =>
        settle(() => reject(lossOf(`open a session within ${limitMs} ms`, 'not-applied', this.#trouble)))
      const timer = this.#clock.setTimer(late, limitMs, false)
    })
  }

  close(): Promise<void> {
    this.#closed ??= this.#sayFarewell()
    return this.#closed
  }

  async #sayFarewell(): Promise<void> {
    const isUp = this.#state === 'up'
    const why = new ZooKeeperError('Closed', 'The ZooKeeper session was closed')
    this.#finish(why)
    // What is under way is answered before.
    if (isUp && this.#connection !== undefined)
      await withTimeout(FAREWELL_MS, this.#connection.request(CLOSE), true).catch(() => undefined)
    this.#connection?.close(why)
  }

  async #write<T extends object>(request: Request<T>): Promise<Written<T>> {
    const { value, proof } = await this.ask(request)
    this.#proof = proof
    return { ...value, proof }
  }

  /** `watch` is called before anything behind the answer is read: the event may be the next. */
  async #read<T>(request: Request<T>, watch: (() => void) | undefined): Promise<T> {
    const read: Request<T>['read'] = (from) => {
      const value = request.read(from)
      watch?.()
      return value
    }
    return (await this.ask({ ...request, read })).value
  }

  /** Sends it in the same turn. */
  async ask<T>(request: Request<T>): Promise<Answer<T>> {
    if (this.#end !== undefined) throw this.#end
    if (this.#state !== 'up' || this.#connection === undefined)
      throw lossOf(request.what, 'not-applied', this.#trouble)
    try {
      return await this.#connection.request(request)
    } catch (error) {
      // Servers that want a login by SASL say so to the first request, and end the session.
      if (hasCode(error, 'SessionExpired', 'AuthFailed')) this.#expire(error)
      throw error
    }
  }

  /** Tries one address after another until one accepts the session, or the session is over. */
  async #seek(): Promise<void> {
    while (this.#end === undefined) {
      let endpoint: Endpoint | undefined
      this.#connection = undefined
      try {
        endpoint = await this.#servers.next(this.#greetingLimitMs())
        await this.#open(endpoint)
        return
      } catch (error) {
        this.#attemptFailed(endpoint, error as Error)
      }
      await this.#pause(this.#servers.failed())
    }
  }

  #attemptFailed(endpoint: Endpoint | undefined, error: Error): void {
    this.#failures.add(endpoint, error, this.#servers.size)
    this.#trouble = this.#failures.summary()
    this.#connection?.close(error)
    if (this.#connection?.isMute === true || error instanceof LookupTimeoutError) this.#mute += 1
    if (hasCode(error, 'SessionExpired') || (hasCode(error, 'AuthFailed') && !this.#wasUp))
      this.#expire(error)
  }

  async #open(server: Endpoint): Promise<void> {
    // The session may have been closed during the DNS lookup.
    if (this.#end !== undefined) return
    // A rebuilt or restored server rejects a client that has seen a later zxid, without saying whether its session is over.
    if (this.#clock.now() - this.#downSinceMs > this.timeoutMs) this.#lastZxid = 0n
    const hello = {
      server,
      tls: this.#settings.address.tls ? (this.#settings.tls ?? {}) : undefined,
      credentials: this.#given,
      timeoutMs: this.#settings.timeoutMs,
      lastZxid: this.#lastZxid,
      limitMs: this.#greetingLimitMs(),
    }
    const connection = new Connection(hello, this.#clock, {
      onEvent: (event, path) => this.#watches.tell(event, path),
      onLost: (cause) => this.#lose(connection, cause),
    })
    this.#connection = connection
    this.#given = await connection.greeted
    if (this.#login !== undefined) await logIn(connection, this.#login)
    this.#adopt(connection)
  }

  /** Each server has its turn in time, and more time in every round in which none has spoken: there may be none that is quicker. */
  #greetingLimitMs(): number {
    const { size } = this.#servers
    const firstMs = Math.min(silenceMs(this.timeoutMs), this.#settings.openWithinMs / size, GREETING_MS)
    return Math.min(this.timeoutMs, firstMs * 2 ** Math.floor(this.#mute / size))
  }

  /** Goes on over a connection. What was watched, and what others have written, is known before anything that is asked from now on. */
  #adopt(connection: Connection): void {
    // It may have been lost in the turn of its last answer.
    if (!connection.isOpen) throw new Error('the server dropped the connection')
    const isResumed = this.#wasUp
    this.#state = 'up'
    this.#wasUp = true
    this.#mute = 0
    this.#trouble = undefined
    this.#failures.clear()
    const failed = (): void => undefined
    for (const portion of this.#watches.portions(LETTERS_OF_WATCHES))
      connection.request(setWatches(this.#lastZxid, portion)).catch(failed)
    const synced = this.sync('/')
    synced.then(() => this.#servers.served(), failed)
    if (isResumed && this.#failedAudits < MAX_FAILED_AUDITS) this.#deleteRestoredNodes(synced).catch(failed)
    for (const listener of [...this.#listeners]) listener.onUp?.()
  }

  /** Deletes the nodes that a restore from backup has brought back. After a failure, the next reconnect tries again. */
  async #deleteRestoredNodes(synced: Promise<void>): Promise<void> {
    const restoredAmong = this.#own.audit()
    await synced
    this.#failedAudits += 1
    const { value: listed } = await this.ask(this.#nodes.ephemerals())
    this.#failedAudits = 0
    await Promise.all(restoredAmong(listed).map((path) => this.delete(path)))
  }

  #lose(connection: Connection, cause: Error): void {
    if (this.#state !== 'up' || connection !== this.#connection) return
    this.#state = 'down'
    this.#downSinceMs = this.#clock.now()
    this.#trouble = cause
    if (connection.lastZxid > this.#lastZxid) this.#lastZxid = connection.lastZxid
    for (const listener of [...this.#listeners]) listener.onDown?.(cause)
    void this.#pause(this.#servers.failed()).then(() => this.#seek())
  }

  #expire(why: ZooKeeperError): void {
    this.#finish(why)
    this.#connection?.close(why)
  }

  #finish(why: ZooKeeperError): void {
    if (this.#end !== undefined) return
    this.#end = why
    this.#state = 'over'
    this.#watches.end()
    for (const listener of [...this.#listeners]) listener.onOver?.(why)
  }

  #pause(ms: number): Promise<void> {
    return ms === 0 ? Promise.resolve() : pause(this.#clock, ms, false)
  }
}
