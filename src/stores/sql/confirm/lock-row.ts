/**
 * Locks and reads a lock's row inside the caller's transaction. The statements run through the caller's own
 * database library, so they must work with any library. They therefore use no placeholders and return a
 * single text value.
 */
import { describeValue } from '../../../util/errors.ts'
import { isInMysqlTransaction, extractSingleValue, type SqlQuery } from '../../../util/sql-query.ts'
import type { SqlDriver } from '../connections/driver.ts'
import type { RowId, RowSnapshot } from '../dialects/dialect.ts'

/** A row as the caller's transaction sees it. */
export interface LockedRow extends RowSnapshot {
  /** PostgreSQL: the transaction's database. */
  readonly database?: string
  /** PostgreSQL: whether the transaction's snapshot or row-level security could hide an existing row. */
  readonly filtered?: boolean
}

/** Locks and reads a row. Resolves to undefined, without locking or waiting for the row, if no transaction is open. */
type RowLockFunction = (query: SqlQuery, table: string, id: RowId) => Promise<LockedRow | undefined>

/** The function that locks a row, for each SQL dialect. */
export const LOCK_ROW_BY_DIALECT: Readonly<Record<SqlDriver['dialect'], RowLockFunction>> = {
  postgres: lockOnPostgres,
  mysql: lockOnMysql,
}

/**
 * The name of the result column. The column's value also starts with this word, so we can verify that the
 * caller's query function returned the result of our statement.
 */
const RESULT_MARKER = 'holdfast'

/**
 * Locks and reads the row on PostgreSQL. Returns undefined if no transaction is open. To detect that, it runs
 * two statements and compares their transaction ids, which are equal only inside one transaction.
 */
async function lockOnPostgres(query: SqlQuery, table: string, id: RowId): Promise<LockedRow | undefined> {
  // Without a volatile function such as `random()`, Pgpool-II could send this to a standby.
  const [firstTransactionId] = await select(query, ['txid_current()', 'random() < 1'])
  const [secondTransactionId, database = '', filtered, ...row] = await select(query, [
    'coalesce(txid_current_if_assigned(), 0)',
    "encode(convert_to(current_database(), 'UTF8'), 'hex')",
    `current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
      OR row_security_active(convert_from(decode('${Buffer.from(table).toString('hex')}', 'hex'), 'UTF8'))`,
    'CAST(floor(extract(epoch FROM clock_timestamp()) * 1000) AS bigint)',
    `(SELECT concat_ws(' ', until_ms, encode(convert_to(doc, 'UTF8'), 'hex')) FROM ${table}
      WHERE id = decode('${id}', 'hex') AND txid_current_if_assigned() IS NOT NULL FOR UPDATE)`,
  ])
  if (secondTransactionId !== firstTransactionId) return undefined
  return { ...parseRow(row), database: fromHex(database), filtered: filtered === 't' }
}

async function lockOnMysql(query: SqlQuery, table: string, id: RowId): Promise<LockedRow | undefined> {
  if (!(await isInMysqlTransaction(query))) return undefined
  return parseRow(
    await select(query, [
      "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000",
      `(SELECT concat_ws(' ', until_ms, HEX(doc)) FROM ${table} WHERE id = X'${id}' FOR UPDATE)`,
    ]),
  )
}

/**
 * Selects the SQL expressions as one space-separated string, and splits that string into the values. NULL
 * values are omitted.
 */
async function select(query: SqlQuery, expressions: readonly string[]): Promise<readonly string[]> {
  const text = `SELECT concat_ws(' ', '${RESULT_MARKER}', ${expressions.join(', ')}) AS ${RESULT_MARKER}`
  const value = extractSingleValue(await query(text, []), RESULT_MARKER)
  if (typeof value === 'string' && value.startsWith(`${RESULT_MARKER} `)) return value.split(' ').slice(1)
  const resultDescription = value === undefined ? 'no row' : describeValue(value)
  throw new TypeError(
    `The function passed to confirm returned ${resultDescription}. It must run the given statement on the database that has the locks, and return the rows`,
  )
}

function parseRow([nowMs, untilMs, doc = '']: readonly string[]): RowSnapshot {
  const row = untilMs === undefined ? undefined : { untilMs: Number(untilMs), doc: fromHex(doc) }
  return { nowMs: Number(nowMs), row }
}

function fromHex(hex: string): string {
  return Buffer.from(hex, 'hex').toString()
}
