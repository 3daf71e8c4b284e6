import type { Clock } from '../../clock.js'
import { globMatcher } from '../../glob.js'
import { noteAnswered, type Delivery } from '../delivery.js'
import { objectHandlers, type ObjectOperation } from '../by-model/handlers.js'
import {
  EngineError,
  type Engine,
  type Hint,
  type LockTable,
  type Subscription,
  type Topic,
} from '../engine.js'
import type { DatabaseExamination, ExaminationOrder } from '../examination.js'
import type { Operation, Renew, RenewReply, ReplyOf, SurveyOperation, SurveyReply } from '../operations.js'
import type { SqlQuery } from '../../sql-query.js'
import { FREE } from '../model/state.js'
import { AnsweredRequests } from './rows/answered-requests.js'
import type { SqlDriver } from './connections/port.js'
import { decode } from './rows/codec.js'
import { confirm } from './confirm/confirm.js'
import { Connections } from './connections/connections.js'
import { examine, type ExaminedDatabase } from './doctor/examine.js'
import { LocalListeners, type Listeners } from './messages/listeners.js'
import { Moment } from './rows/moment.js'
import { nameShown, rowOf } from './dialects/names.js'
import { PostgresListeners } from './messages/postgres-listeners.js'
import { Processes } from './processes.js'
import { Rows } from './rows/rows.js'
import type { SeenRow } from './shared-looks.js'
import { SignsOfLife } from './messages/signs-of-life.js'
import { Sweeper } from './sweeper.js'
import { Table, type TableOptions } from './table.js'
import { Turns } from './turns.js'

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

type Handler<O extends ObjectOperation> = (operation: O, states: object) => ReplyOf<O>

/** The handlers without their types, whose product is too large for the compiler. */
const BY_NAME: Readonly<Record<string, unknown>> = objectHandlers
const ZERO_ID = '0'.repeat(64)

/**
 * The engine on a table of PostgreSQL, MySQL or MariaDB. A lock is a row with a lease on the database's clock. The models decide
 * what becomes of it, and the database compares: a row is written only if it is still the one that was read.
 */
export class SqlEngine implements Engine {
  readonly name: string
  readonly keyPrefix = ''
  readonly linked = true
  readonly unreferenced = true
  /** Each name costs a round trip inside the transaction. */
  readonly maxNames = 100
  readonly #connections: Connections
  readonly #table: Table
  readonly #rows: Rows
  readonly #processes: Processes
  readonly #listeners: Listeners
  readonly #life: SignsOfLife
  readonly #sweeper: Sweeper
  readonly #turns = new Turns()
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
      requests: this.#requests,
      told: (news) => {
        this.#listeners.told(news)
      },
    })
    const onNews = (name: string): void => {
      this.#rows.forget(name)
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

  get whereabouts(): { readonly address: string; readonly trouble: Error | undefined } {
    return { address: this.#examined.driver.address, trouble: this.#connections.trouble }
  }

  reopen(): void {
    this.#connections.reopen()
  }

  stayConnectedWhile(isNeeded: () => boolean): void {
    this.#connections.stayConnectedWhile(isNeeded)
  }

  onLinkChange(listener: () => void): () => void {
    return this.#connections.onLinkChange(listener)
  }

  async execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const first = delivery.sends === 0
    this.#sweeper.passBy()
    const answered = 'request' in operation ? this.#requests.begin(operation, this.#clock.now()) : undefined
    const reply = await this.#execute(operation, delivery)
    if (!delivery.abandoned) answered?.()
    // Neither driver sends a statement twice, and one that failed has surely not been executed.
    noteAnswered(delivery, first)
    return reply as ReplyOf<O>
  }

  confirm(renewal: Renew<string>, query: SqlQuery): Promise<boolean> {
    return confirm(renewal, query, { table: this.#table, dialect: this.#examined.driver.dialect })
  }

  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription {
    const subscription = this.#listeners.add(topic, listener)
    if (topic.owner === undefined) return subscription
    const stop = this.#life.giveFor(topic.owner)
    const close = (): void => {
      stop()
      subscription.close()
    }
    return { ...subscription, close }
  }

  listenTo(): Subscription {
    return { live: Promise.resolve(false), silent: true, close: () => undefined }
  }

  async *names(pattern: string): AsyncGenerator<readonly string[], void, undefined> {
    const fits = globMatcher(pattern)
    for (let after = ZERO_ID; ;) {
      const page = await this.#table.page(after)
      const last = page.at(-1)
      if (last === undefined) return
      yield page
        .map(({ name }) => nameShown(name))
        .filter((name) => name !== undefined && fits(name)) as string[]
      after = last.id
    }
  }

  async *clients(): AsyncGenerator<readonly string[], void, undefined> {
    for await (const names of this.names(this.#processes.pattern))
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

  examine({ limitMs }: ExaminationOrder): Promise<DatabaseExamination> {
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
      case 'presence.tell':
      case 'presence.ask':
      case 'presence.end':
        return this.#processes.execute(operation, delivery)
      case 'survey.look':
        return this.#survey(operation)
      case 'server.identify':
        return this.#processes.identify(delivery)
      case 'watch.look':
      case 'watch.mark':
      case 'watch.marks':
      case 'watch.notices':
      case 'watch.scan':
        return Promise.reject(
          new EngineError('a database is not watched', { kind: 'refused', outcome: 'not-applied' }),
        )
      default:
        return 'holds' in operation ? this.#renew(operation, delivery) : this.#inTurn(operation, delivery)
    }
  }

  /** Not in turn: it changes nothing. */
  async #survey(operation: SurveyOperation): Promise<SurveyReply> {
    const { name } = operation
    return objectHandlers[operation.op](operation, momentOf(name, await this.#table.row(rowOf(name))))
  }

  #inTurn<O extends Exclude<ObjectOperation, Renew<string>>>(
    operation: O,
    delivery: Delivery,
  ): Promise<ReplyOf<O>> {
    const names = 'names' in operation ? operation.names : [operation.name]
    // The compiler cannot see that handler and reply belong to this operation; the table pairs them.
    const handler = BY_NAME[operation.op] as Handler<O>
    const run = (states: object): ReplyOf<O> => handler(operation, states)
    return this.#turns.take(names, async () => {
      if (operation.op === 'fair.acquire' && operation.join) await this.#life.give(operation.owner)
      const alive = operation.op !== 'fair.skip' || (await this.#life.has(operation.owner))
      return this.#rows.apply<ReplyOf<O>>({ names, run, alive, delivery })
    })
  }

  /** Out of turn: who waits for a row must not keep the others from being renewed. */
  async #renew(operation: Extract<ObjectOperation, Renew<string>>, delivery: Delivery): Promise<RenewReply> {
    const handler = BY_NAME[operation.op] as Handler<typeof operation>
    const results = await this.#rows.renew({
      holds: operation.holds,
      ttlMs: operation.ttlMs,
      run: (hold, states) => handler({ ...operation, holds: [hold] }, states).results[0] ?? 'gone',
      delivery,
    })
    return { results }
  }
}

function momentOf(name: string, { nowMs, row }: SeenRow): Moment {
  return new Moment(nowMs, new Map([[name, row === undefined ? FREE : decode(row)]]))
}
