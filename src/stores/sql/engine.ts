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
import { examine, type ExaminedDatabase } from './doctor/collect-facts.js'
import { LocalListeners, type Listeners } from './notifications/listeners.js'
import { Moment } from './rows/snapshot-store.js'
import { nameShown, rowOf } from './dialects/names.js'
import { PostgresListeners } from './notifications/postgres-listeners.js'
import { Processes } from './metadata-rows.js'
import type { Prepare } from './rows/request.js'
import { Rows } from './rows/rows.js'
import type { SeenRow } from './dialects/dialect.js'
import { SignsOfLife } from './notifications/heartbeat.js'
import { Sweeper } from './sweeper.js'
import { Table, type TableOptions } from './table.js'

/** How the engine is set up. */
export interface SqlEngineOptions extends TableOptions {
  readonly clock: Clock
  /** How many connections there may be for statements. */
  readonly connections: number
  /** How long a statement may be without an answer. */
  readonly patienceMs: number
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
  readonly #processes: Processes
  readonly #listeners: Listeners
  readonly #life: SignsOfLife
  readonly #sweeper: Sweeper
  readonly #requests = new AnsweredRequests()
  readonly #clock: Clock
  readonly #examined: ExaminedDatabase
  #closed = false

  constructor(driver: SqlDriver, options: SqlEngineOptions) {
    const { clock, createTable, patienceMs, listener } = options
    const postgres = driver.dialect === 'postgres'
    this.name = `${postgres ? 'postgresql' : 'mysql'} (${driver.name})`
    this.#clock = clock
    this.#connections = new Connections(driver, { most: options.connections, patienceMs, clock })
    this.#table = new Table(this.#connections, driver, options)
    const { messages } = this.#table
    const shared = { clock, table: this.#table }
    this.#rows = new Rows({
      ...shared,
      answered: this.#requests,
      connections: options.connections,
      patienceMs,
      onNews: (news) => {
        this.#listeners.told(news)
      },
    })
    const onNews = (name: string): void => {
      this.#rows.presumeFree(name)
    }
    this.#listeners =
      messages === undefined || listener === undefined
        ? new LocalListeners()
        : new PostgresListeners({ ...shared, driver: listener, messages, onNews })
    this.#processes = new Processes(this.#table)
    this.#life = new SignsOfLife(clock, this.#table)
    this.#sweeper = new Sweeper(clock, this.#table)
    const connections = this.#connections
    this.#examined = { driver, connections, ...shared, createTable, listener }
  }

  get connected(): boolean {
    return this.#connections.connected
  }

  get closed(): boolean {
    return this.#closed
  }

  get endpoint(): { readonly address: string; readonly lastError: Error | undefined } {
    return { address: this.#examined.driver.address, lastError: this.#connections.trouble }
  }

  reopen(): void {
    this.#connections.reopen()
  }

  stayConnectedWhile(isNeeded: () => boolean): void {
    this.#connections.stayConnectedWhile(isNeeded)
  }

  onReconnect(listener: () => void): () => void {
    return this.#connections.onLinkChange(listener)
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const first = delivery.sends === 0
    this.#sweeper.passBy()
    const answered = 'request' in operation ? this.#requests.begin(operation, this.#clock.now()) : undefined
    const reply = await this.#execute(operation, delivery)
    if (!delivery.abandoned) answered?.()
    // Neither driver sends a statement twice, and one that failed has surely not been executed.
    recordReply(delivery, first)
    return reply as ReplyOf<O>
  }

  confirm(renewal: RenewRequest<string>, query: SqlQuery): Promise<boolean> {
    return confirm(renewal, query, { table: this.#table, dialect: this.#examined.driver.dialect })
  }

  subscribe(topic: Topic, listener: (hint: WakeHint) => void): Subscription {
    const subscription = this.#listeners.add(topic, listener)
    if (topic.owner === undefined) return subscription
    const stop = this.#life.giveFor(topic.owner)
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
    const fits = globMatcher(pattern)
    for (let after = ZERO_ID; ;) {
      const page = await this.#table.page(after)
      const last = page.at(-1)
      if (last === undefined) return
      const names = page.flatMap(({ name }) => (name === undefined ? [] : (nameShown(name) ?? [])))
      yield names.filter((name) => fits(name))
      after = last.id
    }
  }

  async *scanClients(): AsyncGenerator<readonly string[], void, undefined> {
    for await (const names of this.scanNames(this.#processes.pattern))
      yield names.map((name) => this.#processes.clientIn(name))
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

  collectFacts({ timeoutMs: limitMs }: FactsRequest): Promise<SqlFacts> {
    return examine(this.#examined, limitMs)
  }

  async close(): Promise<void> {
    this.#life.close()
    await this.#listeners.close()
    await this.#connections.rest()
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
        return this.#processes.execute(operation, delivery)
      case 'list.describe':
        return this.#survey(operation)
      case 'server.identify':
        return this.#processes.identify(delivery)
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
  async #survey(operation: ListLocksOperation): Promise<DescribeLockReply> {
    const { name } = operation
    return objectHandlers[operation.op](operation, momentOf(name, await this.#table.row(rowOf(name))))
  }

  /** A fair waiter writes its process's heartbeat before it joins the queue, and is skipped only if that has expired. */
  #preparationOf(operation: ObjectOperation): Prepare | undefined {
    if (operation.op === 'fair.skip') return () => this.#life.has(operation.owner)
    if (operation.op !== 'fair.acquire' || !operation.join) return undefined
    return () => this.#life.give(operation.owner).then(() => true)
  }
}

function momentOf(name: string, { nowMs, row }: SeenRow): Moment {
  return new Moment(nowMs, new Map([[name, row === undefined ? FREE : decode(row)]]))
}
