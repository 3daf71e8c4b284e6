import { StaleTokenError } from '../errors.js'
import { describeValue } from '../util/errors.js'
import { rejectUnknownKeys } from '../options/option-checks.js'
import { hasErrorCode, isInMysqlTransaction, singleValue, type SqlQuery } from '../util/sql-query.js'
import { checkResource, checkToken } from './token-floor.js'

/** Settings of a `SqlGuard`. */
export interface SqlGuardOptions {
  /** The table of the floors: a name, perhaps with a schema before it. @defaultValue `'holdfast_fence'` */
  readonly table?: string | undefined
  /** The SQL dialect. Use `mysql` for MariaDB. @defaultValue `'postgres'` */
  readonly dialect?: 'postgres' | 'mysql' | undefined
}

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof SqlGuardOptions>(['table', 'dialect'])
const TABLE_NAME_PATTERN = /^[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)?$/
/** PostgreSQL's `no_active_sql_transaction`. */
const NO_TRANSACTION_CODE = '25P01'

interface Statements {
  readonly schema: string
  readonly seal: string
  /** Reads the floor, if `seal` does not return it. */
  readonly read?: string
  /** Rejects with a TypeError outside a transaction. */
  readonly requireTransaction: (query: SqlQuery) => Promise<void>
}

const DIALECTS: Readonly<Record<NonNullable<SqlGuardOptions['dialect']>, (table: string) => Statements>> = {
  postgres: (table) => ({
    schema: `CREATE TABLE IF NOT EXISTS ${table} (resource text PRIMARY KEY, token bigint NOT NULL)`,
    seal:
      `INSERT INTO ${table} AS fence (resource, token) VALUES ($1, $2) ` +
      'ON CONFLICT (resource) DO UPDATE SET token = GREATEST(fence.token, EXCLUDED.token) RETURNING token',
    requireTransaction: (query) => lockTable(query, table),
  }),
  mysql: (table) => ({
    schema: `CREATE TABLE IF NOT EXISTS ${table} (resource varbinary(767) PRIMARY KEY, token bigint NOT NULL)`,
    seal:
      `INSERT INTO ${table} (resource, token) VALUES (?, ?) ` +
      'ON DUPLICATE KEY UPDATE token = GREATEST(token, VALUES(token))',
    // Locking, it sees the newest floor at every isolation level.
    read: `SELECT token FROM ${table} WHERE resource = ? FOR UPDATE`,
    requireTransaction: async (query) => {
      if (!(await isInMysqlTransaction(query))) throw new TypeError(NO_TRANSACTION_MESSAGE)
    },
  }),
}

/**
 * Two steps by which tables in PostgreSQL, MySQL and MariaDB refuse a stale holder: `seal` before a holder reads for the first
 * time, `check` in each transaction that writes. The floors lie in a table of their own, a row for each resource.
 */
export class SqlGuard {
  /** The statement that makes the table. Run it once, or put it among your migrations. */
  readonly schema: string
  readonly #sealSql: string
  readonly #readSql: string | undefined
  readonly #requireTransaction: Statements['requireTransaction']

  /** No I/O. @throws TypeError or RangeError for a bad table name */
  constructor(options: SqlGuardOptions = {}) {
    rejectUnknownKeys(options, OPTION_NAMES, 'SqlGuard options')
    const table = checkTableName(options.table)
    const { dialect = 'postgres' } = options
    if (!Object.hasOwn(DIALECTS, dialect))
      throw new TypeError(`dialect must be 'postgres' or 'mysql', but is ${describeValue(dialect)}`)
    const { schema, seal, read, requireTransaction } = DIALECTS[dialect](table)
    this.schema = schema
    this.#sealSql = seal
    this.#readSql = read
    this.#requireTransaction = requireTransaction
  }

  /**
   * Shuts out every lower token, before the holder reads for the first time. By itself, or as the first statement of
   * the transaction that reads: it waits for a writer that has checked and not yet committed, so that the read sees it.
   * @throws StaleTokenError; what the query rejects with
   */
  async seal(query: SqlQuery, resource: string, token: number): Promise<void> {
    const sealed = await query(this.#sealSql, [checkResource(resource), checkToken(token)])
    const floor = parseFloor(this.#readSql === undefined ? sealed : await query(this.#readSql, [resource]))
    if (token < floor) throw new StaleTokenError(resource, token, floor)
  }

  /**
   * Checks in a transaction that writes, as its first statement, and keeps newer holders from sealing until it ends. At every
   * isolation level: it writes the floor again, so that a transaction that waited for it reads what is there now, or is refused
   * by the database. A token that was never sealed is sealed here.
   * @throws TypeError outside of a transaction, where it would prove nothing; StaleTokenError (roll back); what the query rejects with
   */
  async check(query: SqlQuery, resource: string, token: number): Promise<void> {
    checkResource(resource)
    checkToken(token)
    await this.#requireTransaction(query)
    await this.seal(query, resource, token)
  }
}

const NO_TRANSACTION_MESSAGE =
  'SqlGuard.check needs the connection of the transaction that writes, after its BEGIN: ' +
  'here no transaction is open, as with a query that goes to the pool'

/** PostgreSQL refuses this statement outside a transaction. The mode is the one that every write to the table takes. */
async function lockTable(query: SqlQuery, table: string): Promise<void> {
  try {
    await query(`LOCK TABLE ${table} IN ROW EXCLUSIVE MODE`, [])
  } catch (error) {
    throw hasErrorCode(error, NO_TRANSACTION_CODE)
      ? new TypeError(NO_TRANSACTION_MESSAGE, { cause: error })
      : error
  }
}

/** The token in the only row. Drivers return big integers as numbers, text or bigints. */
function parseFloor(result: unknown): number {
  const value = singleValue(result, 'token')
  const floor = typeof value === 'string' || typeof value === 'bigint' ? Number(value) : value
  if (typeof floor === 'number' && Number.isSafeInteger(floor)) return floor
  const returned = value === undefined ? 'no token' : `the token ${describeValue(value)}`
  throw new TypeError(`The query must return one row with a whole-number token, but returned ${returned}`)
}

function checkTableName(table: unknown = 'holdfast_fence'): string {
  if (typeof table !== 'string') throw new TypeError(`table must be a string, but is ${describeValue(table)}`)
  if (TABLE_NAME_PATTERN.test(table)) return table
  throw new RangeError(`table must be a plain name in lower case, but is ${JSON.stringify(table)}`)
}
