/** Helpers for running statements on the caller's own connection, through any driver or ORM. */
import { describeValue } from './errors.ts'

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

/**
 * The maximum nesting depth that is searched in a query result or a chain of wrapped errors. The limit
 * prevents an endless loop on cyclic data.
 */
const MAX_DEPTH = 6
/** MySQL's `ER_CANT_CHANGE_TX_CHARACTERISTICS`. */
const TRANSACTION_IN_PROGRESS_CODE = '1568'

/**
 * Returns the first row's value from the result of a one-column query, or undefined if there is no row. It
 * accepts the formats of different drivers: the column may be renamed or nested under its table name, a row
 * may be an array, text may arrive as bytes, and the rows may be paired with metadata.
 * @throws TypeError if the result has no list of rows
 */
export function extractSingleValue(result: unknown, column: string): unknown {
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
 * Checks whether a MySQL or MariaDB connection has an open transaction. It first tries the checks that cause
 * no SQL error inside a transaction. Errors are undesirable because clients log them, and because Prisma
 * skips the other statements in a batch when one fails.
 * @throws what the query rejects with
 */
export async function isInMysqlTransaction(query: SqlQuery): Promise<boolean> {
  // Only MariaDB has `@@in_transaction`, and only MariaDB executes the `/*M!` comment in this statement.
  const stateResult = await query("SELECT concat('open' /*M! , @@in_transaction */) AS state", [])
  if (extractSingleValue(stateResult, 'state') === 'open1') return true
  return (await canReleaseSavepoint(query)) || rejectsSetTransaction(query)
}

/**
 * Detects an open transaction by creating a savepoint and releasing it, which succeeds only inside a
 * transaction. MySQL cannot run these as prepared statements, so with a client that prepares every statement
 * the result is always false.
 */
async function canReleaseSavepoint(query: SqlQuery): Promise<boolean> {
  // Queue both statements together, so that a concurrent check in the same transaction cannot release the
  // savepoint in between.
  const [, releaseResult] = await Promise.allSettled([
    query('SAVEPOINT holdfast', []),
    query('RELEASE SAVEPOINT holdfast', []),
  ])
  return releaseResult.status === 'fulfilled'
}

/**
 * Detects an open transaction by running `SET TRANSACTION`. The server rejects that statement inside a
 * transaction, and the transaction continues unharmed.
 */
async function rejectsSetTransaction(query: SqlQuery): Promise<boolean> {
  try {
    await query('SET TRANSACTION READ WRITE', [])
    return false
  } catch (error) {
    if (hasErrorCode(error, TRANSACTION_IN_PROGRESS_CODE)) return true
    throw error
  }
}

/** Whether an error has this SQLSTATE (PostgreSQL) or number (MySQL), even if an ORM has wrapped it. */
export function hasErrorCode(error: unknown, code: string): boolean {
  for (let depth = 0, currentError = error; depth < MAX_DEPTH && currentError !== undefined; depth++) {
    if (fieldOf(currentError, 'code') === code || fieldOf(currentError, 'errno') === Number(code)) return true
    // Prisma uses its own error codes, and quotes the server's code in the message.
    if (String(fieldOf(currentError, 'message')).includes(`Code: \`${code}\``)) return true
    // Sequelize calls the cause `parent`.
    currentError = fieldOf(currentError, 'cause') ?? fieldOf(currentError, 'parent')
  }
  return false
}

/** Reads a property of a value that may not be an object. */
export function fieldOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined
}
