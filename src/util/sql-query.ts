/** Helpers for running statements on the caller's own connection, through any driver or ORM. */
import { describeValue } from './errors.js'

/**
 * Runs one statement with the values of its placeholders, e.g. `(text, values) => client.query(text, values)`.
 * Returns the driver's result or its rows. Rows may be objects with any column names, or arrays.
 */
export type SqlQuery = (text: string, values: unknown[]) => PromiseLike<SqlResult | readonly unknown[]>

/** A query result that has its rows in a `rows` property, as pg returns it. */
export interface SqlResult {
  /** The rows, as objects or arrays. */
  readonly rows: readonly unknown[]
}

/** Bounds the walk through nested results and wrapped errors, either of which may be cyclic. */
const MAX_DEPTH = 6
/** MySQL's `ER_CANT_CHANGE_TX_CHARACTERISTICS`. */
const TRANSACTION_IN_PROGRESS = '1568'

/**
 * Extracts the value from the result of a statement with one column; undefined if there is no row. Clients may rename
 * the column, nest it under its table, return rows as arrays or text as bytes, and pair the rows with metadata.
 * @throws TypeError if the result has no list of rows
 */
export function singleValue(result: unknown, column: string): unknown {
  let value: unknown = Array.isArray(result) ? result : fieldOf(result, 'rows')
  if (!Array.isArray(value))
    throw new TypeError(`The query must return the rows, or { rows }, but returned ${describeValue(result)}`)
  for (let depth = 0; depth < MAX_DEPTH && typeof value === 'object' && value !== null; depth++) {
    if (ArrayBuffer.isView(value))
      return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString()
    const fields: readonly unknown[] = Object.values(value)
    value = Array.isArray(value) || fields.length === 1 ? fields[0] : fieldOf(value, column)
  }
  return value
}

/**
 * Checks whether a MySQL or MariaDB connection has an open transaction. Prefers the methods that cause no error inside
 * one: clients log errors, and Prisma skips the statements that it batched with a failed one.
 * @throws what the query rejects with
 */
export async function isInMysqlTransaction(query: SqlQuery): Promise<boolean> {
  // Only MariaDB has `@@in_transaction`, and only MariaDB executes the `/*M!` comment in this statement.
  const state = await query("SELECT concat('open' /*M! , @@in_transaction */) AS state", [])
  if (singleValue(state, 'state') === 'open1') return true
  return (await keepsSavepoint(query)) || refusesTransactionOptions(query)
}

/**
 * Whether a savepoint survives until the next statement, which it does only inside a transaction. Also false
 * if the client prepares statements on MySQL.
 */
async function keepsSavepoint(query: SqlQuery): Promise<boolean> {
  // Queue both statements together, so that a concurrent check in the same transaction cannot release the
  // savepoint in between.
  const [, released] = await Promise.allSettled([
    query('SAVEPOINT holdfast', []),
    query('RELEASE SAVEPOINT holdfast', []),
  ])
  return released.status === 'fulfilled'
}

/**
 * Whether the server rejects `SET TRANSACTION`. Inside a transaction it does, without aborting the
 * transaction.
 */
async function refusesTransactionOptions(query: SqlQuery): Promise<boolean> {
  try {
    await query('SET TRANSACTION READ WRITE', [])
    return false
  } catch (error) {
    if (hasErrorCode(error, TRANSACTION_IN_PROGRESS)) return true
    throw error
  }
}

/** Whether an error has this SQLSTATE (PostgreSQL) or number (MySQL), even if an ORM has wrapped it. */
export function hasErrorCode(error: unknown, code: string): boolean {
  for (let depth = 0, current = error; depth < MAX_DEPTH && current !== undefined; depth++) {
    if (fieldOf(current, 'code') === code || fieldOf(current, 'errno') === Number(code)) return true
    // Prisma uses its own error codes, and quotes the server's code in the message.
    if (String(fieldOf(current, 'message')).includes(`Code: \`${code}\``)) return true
    // Sequelize calls the cause `parent`.
    current = fieldOf(current, 'cause') ?? fieldOf(current, 'parent')
  }
  return false
}

/** Reads a property of a value that may not be an object. */
export function fieldOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined
}
