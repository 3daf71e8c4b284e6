import type { Clock, Timer } from '../../../util/clock.js'
import { EngineError } from '../../../engine/engine.js'
import { lifetimeOf, REPLACE_RETRY_MS, type SqlConnection, type SqlDriver } from './driver.js'
import { ConnectionQueue, type Wish } from './connection-queue.js'
import { loginRefusal, reasonOf } from './errors.js'
import { backoffMs } from '../../../util/timeouts.js'

const IDLE_MS = 10_000
const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 1_000

/** How the connections are used. */
export interface ConnectionLimits {
  /** How many there may be. */
  readonly most: number
  /** A connection is given up if a statement is not answered within this time, or none could be opened. */
  readonly patienceMs: number
  readonly clock: Clock
}

/** Sends a statement that does nothing, so that the server does not take the connection for idle. */
type Ping = (connection: SqlConnection) => Promise<unknown>

/**
 * Opens connections on demand, and closes them when they are idle or expired. The last one is closed only after its
 * replacement is open, unless it is idle and no lease is being renewed: a full server would not give another.
 */
export class ConnectionPool {
  readonly #driver: SqlDriver
  readonly #limits: ConnectionLimits
  readonly #ping: Ping
  /** Each with the timer of its lifetime. */
  readonly #open = new Map<SqlConnection, Timer>()
  readonly #expired = new Set<SqlConnection>()
  /** The one that was used last is the last one, and the first to be used again; so the others may end. */
  readonly #idle = new Map<SqlConnection, Timer>()
  readonly #queue: ConnectionQueue
  readonly #listeners = new Set<() => void>()
  readonly #opening = new Set<AbortController>()
  #isNeeded = (): boolean => false
  #reconnectedAtMs = -Infinity
  #pauses = 0
  #pause: Timer | undefined
  #resting = false
  #state: 'new' | 'linked' | 'lost' | 'closed' = 'new'
  #trouble: Error | undefined

  constructor(driver: SqlDriver, limits: ConnectionLimits, ping: Ping) {
    this.#ping = ping
    this.#driver = driver
    this.#limits = limits
    this.#queue = new ConnectionQueue({ ...limits, late: () => this.#noneFree() })
  }

  /** Whether the last way to the server was a good one; connections that ended because nobody needed them do not count. */
  get connected(): boolean {
    return this.#state === 'linked'
  }

  /** What went wrong last on the way to the server; undefined: nothing since it has answered. */
  get trouble(): Error | undefined {
    return this.#trouble
  }

  /** The server has answered over one of the connections. */
  answered(): void {
    this.#trouble = undefined
  }

  /** A connection is of no use any more: ends it. */
  discard(connection: SqlConnection, error: unknown): void {
    this.#trouble = reasonOf(error)
    connection.destroy()
  }

  /** Keeps one connection open whenever `isNeeded` returns true. */
  stayConnectedWhile(isNeeded: () => boolean): void {
    this.#isNeeded = isNeeded
  }

  onLinkChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Begins `work` in the same turn if a connection is free, and else as soon as one is. */
  use<T>(wish: Wish, work: (connection: SqlConnection) => Promise<T>): Promise<T> {
    if (this.#state === 'closed') return Promise.reject(closed())
    return new Promise((resolve, reject) => {
      const take = (connection: SqlConnection): void => {
        work(connection)
          .finally(() => this.#giveBack(connection))
          .then(resolve, reject)
      }
      this.#queue.add(wish, { take, refuse: reject })
      this.#serve()
    })
  }

  /** Cuts all connections. Those who wait for an answer hear that it is lost. */
  reopen(): void {
    for (const connection of this.#open.keys()) connection.destroy()
  }

  /** Resolves when the last one has ended; those at work do their work first. */
  async close(): Promise<void> {
    this.#state = 'closed'
    this.#pause?.cancel()
    this.#queue.refuseAll(closed())
    await this.rest()
  }

  /** Closes the connections. Whoever comes later still gets one, which is closed behind it. */
  async rest(): Promise<void> {
    this.#resting = true
    // A handshake with a silent server would keep the process alive.
    if (this.#queue.size === 0) for (const attempt of this.#opening) attempt.abort()
    const ends = [...this.#open.keys()].map((open) => new Promise<void>((resolve) => open.onClosed(resolve)))
    for (const connection of this.#idle.keys()) this.#retire(connection)
    await Promise.all(ends)
  }

  #serve(): void {
    for (let { next } = this.#queue; next !== undefined; next = this.#queue.next) {
      const connection = this.#takeIdle()
      if (connection === undefined) {
        this.#grow()
        return
      }
      next.take(connection)
    }
  }

  #takeIdle(): SqlConnection | undefined {
    const [connection, timer] = [...this.#idle].at(-1) ?? []
    timer?.cancel()
    if (connection !== undefined) this.#idle.delete(connection)
    return connection
  }

  /** As many as are waited for; after a failure one attempt at a time, with growing pauses. */
  #grow(): void {
    if (this.#pause !== undefined) return
    const wanted = this.#pauses > 0 ? 1 : this.#queue.size
    const most = Math.min(wanted, this.#limits.most - this.#open.size)
    // A driver may refuse its settings in the same turn.
    for (let count = this.#opening.size; count < most; count++) void this.#openOne()
  }

  async #openOne(): Promise<void> {
    const attempt = new AbortController()
    this.#opening.add(attempt)
    try {
      const connection = await this.#driver.connect(this.#limits.patienceMs, attempt.signal)
      this.#opening.delete(attempt)
      this.#welcome(connection)
    } catch (error) {
      this.#opening.delete(attempt)
      if (attempt.signal.aborted) this.#serve()
      else this.#failed(error)
    }
  }

  /** Opens a connection that no caller waits for. Until the expired ones are closed, it may exceed the limit. */
  #openReplacement(): void {
    if (this.#opening.size === 0 && !this.#resting) void this.#openOne()
  }

  #welcome(connection: SqlConnection): void {
    if (this.#state === 'closed') {
      void connection.end()
      return
    }
    const isBack = this.#state === 'lost'
    this.#state = 'linked'
    this.#trouble = undefined
    this.#pauses = 0
    this.#expireIn(lifetimeOf(this.#driver), connection)
    for (const expired of this.#expired) if (this.#idle.has(expired)) this.#retire(expired)
    connection.onClosed(() => this.#forget(connection))
    this.#giveBack(connection)
    if (isBack) for (const listener of [...this.#listeners]) listener()
  }

  #giveBack(connection: SqlConnection): void {
    if (this.#state === 'closed') {
      void connection.end()
      return
    }
    if (this.#expired.has(connection) && this.#open.size > 1) this.#retire(connection)
    if (this.#open.has(connection)) {
      const timer = this.#limits.clock.setTimer(() => this.#onIdle(connection), IDLE_MS, false)
      this.#idle.set(connection, timer)
    }
    this.#serve()
    if (this.#resting) for (const idle of this.#idle.keys()) this.#retire(idle)
  }

  /** Whether the only open connection must stay. */
  get #keepsLast(): boolean {
    return this.#open.size === 1 && this.#isNeeded()
  }

  #onIdle(connection: SqlConnection): void {
    if (this.#keepsLast) this.use({}, this.#ping).catch(() => undefined)
    else this.#retire(connection)
  }

  #expireIn(ms: number, connection: SqlConnection): void {
    const timer = this.#limits.clock.setTimer(() => this.#onExpired(connection), ms, false)
    this.#open.set(connection, timer)
  }

  #onExpired(connection: SqlConnection): void {
    if (this.#idle.has(connection) && !this.#keepsLast) {
      this.#retire(connection)
      return
    }
    this.#expired.add(connection)
    this.#expireIn(REPLACE_RETRY_MS, connection)
    if (this.#expired.size === this.#open.size) this.#openReplacement()
  }

  #retire(connection: SqlConnection): void {
    this.#drop(connection)
    void connection.end()
  }

  #drop(connection: SqlConnection): void {
    this.#idle.get(connection)?.cancel()
    this.#idle.delete(connection)
    this.#open.get(connection)?.cancel()
    this.#open.delete(connection)
    this.#expired.delete(connection)
  }

  /** Somebody else has ended it, or it was of no use any more. */
  #forget(connection: SqlConnection): void {
    if (!this.#open.has(connection)) return
    this.#drop(connection)
    if (this.#open.size > 0 || this.#state !== 'linked') return
    this.#state = 'lost'
    // Rate-limited, because a server may close every connection at once. The next renewal connects in any case.
    const nowMs = this.#limits.clock.now()
    if (nowMs - this.#reconnectedAtMs < LONGEST_PAUSE_MS || !this.#isNeeded()) return
    this.#reconnectedAtMs = nowMs
    this.#openReplacement()
  }

  #failed(error: unknown): void {
    if (this.#state === 'closed') return
    this.#trouble = reasonOf(error)
    if (this.#open.size === 0) {
      this.#state = 'lost'
      const refusal = loginRefusal(error, this.#driver.dialect)
      if (refusal !== undefined) {
        this.#queue.refuseAll(refusal)
        return
      }
    }
    if (this.#pause !== undefined) return
    const pauseMs = backoffMs(this.#pauses++, FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    const again = (): void => {
      this.#pause = undefined
      this.#serve()
    }
    this.#pause = this.#limits.clock.setTimer(again, pauseMs, false)
  }

  #noneFree(): EngineError {
    const silent = 'whoever listens there does not answer as such a database does'
    const why = this.#trouble?.message ?? (this.#open.size === 0 ? silent : 'all connections were busy')
    return new EngineError(
      `No connection to the database within ${String(this.#limits.patienceMs)} ms: ${why}`,
      {
        kind: 'unavailable',
        outcome: 'not-applied',
        cause: this.#trouble,
      },
    )
  }
}

function closed(): EngineError {
  return new EngineError('The connections are closed', { kind: 'closed', outcome: 'not-applied' })
}
