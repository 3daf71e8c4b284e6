import type { Clock } from '../../util/clock.js'
import { globMatcher } from '../../util/glob.js'
import { recordReply, type Delivery } from '../../engine/delivery.js'
import { objectHandlers, type ObjectOperation } from '../../engine/model-handlers.js'
import {
  EngineError,
  type Engine,
  type WakeHint,
  type LockTable,
  type Subscription,
  type Topic,
} from '../../engine/engine.js'
import type { SqlFacts, FactsRequest } from '../../engine/facts.js'
import type {
  Operation,
  RenewRequest,
  ReplyOf,
  ListLocksOperation,
  DescribeLockReply,
} from '../../engine/operations.js'
import type { SqlQuery } from '../../util/sql-query.js'
import { FREE } from '../../engine/model/state.js'
import { AnsweredRequests } from './rows/answered-requests.js'
import type { SqlDriver } from './connections/driver.js'
import { decode } from './rows/codec.js'
import { confirm } from './confirm/confirm.js'
import { Connections } from './connections/connections.js'
import { collectFacts, type FactsDependencies } from './doctor/collect-facts.js'
import { LocalListeners, type Listeners } from './notifications/listeners.js'
import { SnapshotStore } from './rows/snapshot-store.js'
import { unescapeName, rowIdOf } from './dialects/names.js'
import { PostgresListeners } from './notifications/postgres-listeners.js'
import { MetadataRows } from './metadata-rows.js'
import type { Prepare } from './rows/request.js'
import { Rows } from './rows/rows.js'
import type { RowSnapshot } from './dialects/dialect.js'
import { Heartbeat } from './notifications/heartbeat.js'
import { Sweeper } from './sweeper.js'
import { Table, type TableOptions } from './table.js'

/** How the engine is set up. */
export interface SqlEngineOptions extends TableOptions {
  readonly clock: Clock
  /** How many connections there may be for statements. */
  readonly connections: number
  /** How long a statement may be without an answer. */
  readonly timeoutMs: number
  /** Who listens for messages, where the database has them; undefined: waiters ask again and again. */
  readonly listener: SqlDriver | undefined
}

const ZERO_ID = '0'.repeat(64)

/**
 * The engine on a table of PostgreSQL, MySQL or MariaDB. A lock is a row with a lease on the database's clock. The models decide
 * what becomes of it, and the database compares: a row is written only if it is still the one that was read.
 */
export class SqlEngine implements Engine {
  readonly name: string
  readonly keyPrefix = ''
  readonly remote = true
  readonly unrefsConnections = true
  /** Bounds the statements of a transaction, and how many rows it keeps locked. */
  readonly maxNames = 100
  readonly #connections: Connections
  readonly #table: Table
  readonly #rows: Rows
  readonly #metadata: MetadataRows
  readonly #listeners: Listeners
  readonly #heartbeat: Heartbeat
  readonly #sweeper: Sweeper
  readonly #requests = new AnsweredRequests()
  readonly #clock: Clock
  readonly #factsDependencies: FactsDependencies
  #closed = false

  constructor(driver: SqlDriver, options: SqlEngineOptions) {
    const { clock, createTable, timeoutMs, listener } = options
    const postgres = driver.dialect === 'postgres'
    this.name = `${postgres ? 'postgresql' : 'mysql'} (${driver.name})`
    this.#clock = clock
    this.#connections = new Connections(driver, {
      maxConnections: options.connections,
      timeoutMs,
      clock,
    })
    this.#table = new Table(this.#connections, driver, options)
    const { notifications } = this.#table
    const shared = { clock, table: this.#table }
    this.#rows = new Rows({
      ...shared,
      answered: this.#requests,
      connections: options.connections,
      timeoutMs,
      onWakeUp: (wakeUp) => {
        this.#listeners.onLocalWakeUp(wakeUp)
      },
    })
    const onNotification = (name: string): void => {
      this.#rows.presumeFree(name)
    }
    this.#listeners =
      notifications === undefined || listener === undefined
        ? new LocalListeners()
        : new PostgresListeners({
            ...shared,
            driver: listener,
            notifications,
            onNotification,
          })
    this.#metadata = new MetadataRows(this.#table)
    this.#heartbeat = new Heartbeat(clock, this.#table)
    this.#sweeper = new Sweeper(clock, this.#table)
    const connections = this.#connections
    this.#factsDependencies = { driver, connections, ...shared, createTable, listener }
  }

  get connected(): boolean {
    return this.#connections.connected
  }

  get closed(): boolean {
    return this.#closed
  }

  get endpoint(): { readonly address: string; readonly lastError: Error | undefined } {
    return { address: this.#factsDependencies.driver.address, lastError: this.#connections.lastError }
  }

  reopen(): void {
    this.#connections.reopen()
  }

  stayConnectedWhile(isNeeded: () => boolean): void {
    this.#connections.stayConnectedWhile(isNeeded)
  }

  onReconnect(listener: () => void): () => void {
    return this.#connections.onReconnect(listener)
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const isFirstAttempt = delivery.sends === 0
    this.#sweeper.sweepIfDue()
    const onAnswered = 'request' in operation ? this.#requests.begin(operation, this.#clock.now()) : undefined
    const reply = await this.#execute(operation, delivery)
    if (!delivery.abandoned) onAnswered?.()
    // Neither driver sends a statement twice, and one that failed has surely not been executed.
    recordReply(delivery, isFirstAttempt)
    return reply as ReplyOf<O>
  }

  confirm(renewal: RenewRequest<string>, query: SqlQuery): Promise<boolean> {
    return confirm(renewal, query, { table: this.#table, dialect: this.#factsDependencies.driver.dialect })
  }

  subscribe(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const subscription = this.#listeners.add(topic, listener)
    if (topic.owner === undefined) return subscription
    const stop = this.#heartbeat.keepAlive(topic.owner)
    const close = (): void => {
      stop()
      subscription.close()
    }
    return { ...subscription, close }
  }

  subscribeToKeys(): Subscription {
    return { live: Promise.resolve(false), silent: true, close: () => undefined }
  }

  async *scanNames(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    const matches = globMatcher(pattern)
    for (let after = ZERO_ID; ;) {
      const page = await this.#table.listNames(after)
      const last = page.at(-1)
      if (last === undefined) return
      const names = page.flatMap(({ name }) => (name === undefined ? [] : (unescapeName(name) ?? [])))
      yield names.filter((name) => matches(name))
      after = last.id
    }
  }

  async *scanClients(): AsyncGenerator<readonly string[], void, undefined> {
    for await (const names of this.scanNames(this.#metadata.presencePattern))
      yield names.map((name) => this.#metadata.clientIdOf(name))
  }

  /** The renewal of many holds may fail for one of them, whose row somebody else has locked. */
  batchKey(): string {
    return 'table'
  }

  checkName(): void {
    // The row's key is a digest: any name is safe.
  }

  checkWatch(): void {
    throw new TypeError('watch() tells of writes to Redis or Valkey; a database has other means for that')
  }

  lockTable(): Promise<LockTable> {
    return this.#table.describe()
  }

  collectFacts({ timeoutMs }: FactsRequest): Promise<SqlFacts> {
    return collectFacts(this.#factsDependencies, timeoutMs)
  }

  async close(): Promise<void> {
    this.#heartbeat.close()
    await this.#listeners.close()
    await this.#connections.drain()
  }

  /** Nothing can be released any more either. */
  async end(): Promise<void> {
    this.#closed = true
    await this.#connections.close()
  }

  #execute(operation: Operation, delivery: Delivery): Promise<unknown> {
    switch (operation.op) {
      case 'presence.write':
      case 'presence.read':
      case 'presence.delete':
        return this.#metadata.execute(operation, delivery)
      case 'list.describe':
        return this.#describeLock(operation)
      case 'server.identify':
        return this.#metadata.identify(delivery)
      case 'watch.snapshot':
      case 'watch.writeCheckpoints':
      case 'watch.readCheckpoints':
      case 'watch.notifications':
      case 'watch.scan':
        return Promise.reject(
          new EngineError('a database is not watched', { kind: 'refused', outcome: 'not-applied' }),
        )
      default:
        if ('holds' in operation) return this.#rows.renew(operation, delivery)
        return this.#rows.apply(operation, delivery, this.#preparationOf(operation))
    }
  }

  /** It changes nothing, so it need not wait in the row's queue. */
  async #describeLock(operation: ListLocksOperation): Promise<DescribeLockReply> {
    const { name } = operation
    return objectHandlers[operation.op](operation, storeOf(name, await this.#table.readRow(rowIdOf(name))))
  }

  /** A fair waiter writes its process's heartbeat before it joins the queue, and is skipped only if that has expired. */
  #preparationOf(operation: ObjectOperation): Prepare | undefined {
    if (operation.op === 'fair.skip') return () => this.#heartbeat.isAlive(operation.owner)
    if (operation.op !== 'fair.acquire' || !operation.join) return undefined
    return () => this.#heartbeat.write(operation.owner).then(() => true)
  }
}

function storeOf(name: string, { nowMs, row }: RowSnapshot): SnapshotStore {
  return new SnapshotStore(nowMs, new Map([[name, row === undefined ? FREE : decode(row)]]))
}
