import { formatTableName, type TableName } from '../../options/database-options.js'
import { EngineError, type LockTable } from '../../engine/engine.js'
import { isTableMissing, SqlConflict, unlessQuicker, unapplied } from './connections/errors.js'
import type { Connections, Errand } from './connections/connections.js'
import type {
  CachedText,
  Dialect,
  Look,
  Messages,
  NamedRow,
  Query,
  RowId,
  Statement,
  SeenRow,
} from './dialects/dialect.js'
import { rowOf } from './dialects/names.js'
import { POSTGRES_MESSAGES } from './dialects/postgres.js'
import { TableLocator, type LocatorDriver, type TableLocation } from './table-locator.js'

/** How a statement is sent. */
export type Manner = Omit<Errand, 'text' | 'values'>

/** Runs a statement inside a transaction. */
export type RunStatement = <R>(statement: Statement<R>) => Promise<R>

/** Which table to use, and whether to create it if it is missing. */
export interface TableOptions {
  readonly table: TableName
  readonly createTable: boolean
}

/** The lock table. Runs statements with its qualified name, and creates it on demand. */
export class Table {
  /** Undefined if the database has no notifications. */
  readonly messages: Messages | undefined
  readonly #connections: Connections
  readonly #locator: TableLocator
  readonly #createTable: boolean
  readonly #looks = new SharedLooks((ids) => this.rows(ids))
  #recovering: Promise<TableLocation> | undefined

  constructor(connections: Connections, driver: LocatorDriver, { table, createTable }: TableOptions) {
    this.messages = driver.dialect === 'postgres' ? POSTGRES_MESSAGES : undefined
    this.#connections = connections
    this.#locator = new TableLocator(connections, driver, table)
    this.#createTable = createTable
  }

  /** The statements for the table in use. @throws EngineError */
  async dialect(): Promise<Dialect> {
    return (this.#locator.location ?? (await this.#locator.resolve())).dialect
  }

  /** PostgreSQL: the database that has the table; undefined until the table is located. */
  get database(): string | undefined {
    return this.#locator.location?.database
  }

  /** Locates the table without creating it or warning. @throws EngineError */
  inspect(): Promise<TableLocation> {
    return this.#locator.inspect()
  }

  /** The table's name and whether it exists. Creates nothing. @throws EngineError */
  async describe(): Promise<LockTable> {
    const { table, dialect } = await this.inspect()
    const name = formatTableName(table)
    try {
      await this.#send(dialect.look([rowOf('')]), {})
      return { name, exists: true }
    } catch (error) {
      if (!isTableMissing(error)) throw error
      return { name, exists: false }
    }
  }

  /** Sends one statement. @throws SqlConflict after a write conflict; EngineError */
  run<R>(statement: Statement<R>, manner: Manner = {}): Promise<R> {
    return this.#withTable((dialect) => this.#send(statement(dialect), manner))
  }

  /** Runs a statement that only reads, so a failure has changed nothing. */
  look<R>(statement: Statement<R>, manner: Manner = {}): Promise<R> {
    return retryRead(() => this.run(statement, manner))
  }

  /** Reads rows and the database's time. With `createTable: false`, a missing table has no rows. */
  rows(ids: readonly RowId[], manner: Manner = {}, cached?: ReadonlyMap<RowId, CachedText>): Promise<Look> {
    return this.#lookOr(
      (dialect) => dialect.look(ids, cached),
      (dialect) => this.#send(dialect.time(), manner),
      manner,
    )
  }

  /** Lists the next rows. With `createTable: false`, a missing table has none. */
  page(after: RowId): Promise<readonly NamedRow[]> {
    return this.#lookOr(
      (dialect) => dialect.page(after),
      () => Promise.resolve([]),
      {},
    )
  }

  /** Writes a row that belongs to this process, retrying after write conflicts. */
  async put(row: Parameters<Dialect['put']>[0], lastsMs: number, manner: Manner = {}): Promise<void> {
    for (;;)
      try {
        await this.run((dialect) => dialect.put(row, lastsMs), manner)
        return
      } catch (error) {
        unlessQuicker(error)
      }
  }

  /** Reads one row. All rows requested in one turn of the event loop share a statement. */
  row(id: RowId): Promise<SeenRow> {
    return this.#looks.at(id)
  }

  /** Runs `work` in one transaction, which is rolled back if it rejects. @throws SqlConflict after a write conflict; EngineError */
  transaction<T>(work: (run: RunStatement) => Promise<T>, manner: Manner): Promise<T> {
    return this.#withTable((dialect) =>
      this.#connections.transaction(
        (run) =>
          work(async (statement) => {
            const { text, values, read } = statement(dialect)
            return read(await run(text, values))
          }),
        manner,
      ),
    )
  }

  async #send<R>({ text, values, read }: Query<R>, manner: Manner): Promise<R> {
    return read(await this.#connections.run({ ...manner, text, values }))
  }

  #lookOr<R>(statement: Statement<R>, ifMissing: Work<R>, manner: Manner): Promise<R> {
    const work: Work<R> = (dialect) => this.#send(statement(dialect), manner)
    return retryRead(() => this.#withTable(work, this.#createTable ? undefined : ifMissing))
  }

  /** Runs `work`, in the same turn if the table is located, and once more after recovering from a missing table. */
  async #withTable<R>(work: Work<R>, ifMissing?: Work<R>): Promise<R> {
    const { dialect } = this.#locator.location ?? (await this.#locator.resolve())
    try {
      return await work(dialect)
    } catch (error) {
      if (!isTableMissing(error)) throw error
    }
    this.#recovering ??= this.#recover().finally(() => {
      this.#recovering = undefined
    })
    const { dialect: current } = await this.#recovering
    try {
      return await work(current)
    } catch (error) {
      if (!isTableMissing(error)) throw error
      if (ifMissing === undefined) throw missing(current, error)
      return ifMissing(current)
    }
  }

  /** Finds or creates the table as a program that starts now would, so that both use the same one. */
  async #recover(): Promise<TableLocation> {
    const location = await this.#locator.resolve()
    if (!this.#createTable || location.listed) return location
    await this.#create(location.dialect)
    // Of two programs that create tables in different schemas at once, at least one now sees the other's.
    return this.#locator.resolve()
  }

  async #create(dialect: Dialect): Promise<void> {
    try {
      await this.#connections.run({ text: dialect.create, values: [] })
    } catch (error) {
      // Concurrent CREATE statements can conflict in spite of IF NOT EXISTS. The table then exists.
      if (error instanceof SqlConflict) return
      throw error instanceof EngineError && error.kind === 'refused'
        ? missing(dialect, error, `\nCreating it was refused: ${error.message}`)
        : error
    }
  }
}

/** Looks together at what is asked for in one turn of the event loop: whoever lists locks asks for a page of them at once. */
class SharedLooks {
  readonly #look: (ids: readonly RowId[]) => Promise<Look>
  readonly #ids = new Set<RowId>()
  #next: Promise<Look> | undefined

  constructor(look: (ids: readonly RowId[]) => Promise<Look>) {
    this.#look = look
  }

  async at(id: RowId): Promise<SeenRow> {
    this.#ids.add(id)
    this.#next ??= this.#together()
    const { nowMs, rows } = await this.#next
    return { nowMs, row: rows.get(id) }
  }

  async #together(): Promise<Look> {
    await new Promise((resolve) => {
      process.nextTick(resolve)
    })
    const ids = [...this.#ids]
    this.#ids.clear()
    this.#next = undefined
    return this.#look(ids)
  }
}

type Work<R> = (dialect: Dialect) => Promise<R>

async function retryRead<R>(attempt: () => Promise<R>): Promise<R> {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (error instanceof SqlConflict) continue
      throw error instanceof EngineError ? unapplied(error) : error
    }
  }
}

function missing({ create }: Dialect, cause: unknown, why = ''): EngineError {
  const message = `The lock table does not exist. Create it with:\n${create}${why}`
  return new EngineError(message, { kind: 'refused', outcome: 'not-applied', cause })
}
