import { isError } from '../../../util/errors.js'
import { fieldOf } from '../../../util/sql-query.js'
import { EngineError, type EngineErrorKind, type EngineErrorDetails } from '../../../engine/engine.js'
import type { SqlDriver } from './driver.js'

/** Why a statement did nothing, where the engine can go on by itself. */
export type ConflictReason =
  /** Somebody else was quicker: a deadlock, a serialization failure, a duplicate key. */
  | 'write-conflict'
  /** The table is not there. */
  | 'no-table'

/** The database refused a statement, and surely did not execute it; the engine knows what to do. */
export class SqlConflict extends Error {
  override readonly name: string = 'SqlConflict'
  readonly reason: ConflictReason

  constructor(reason: ConflictReason, cause: unknown) {
    super(`the database refused a statement: ${reason}`, { cause })
    this.reason = reason
  }
}

/** Whether a statement failed because the table does not exist. */
export function isTableMissing(error: unknown): boolean {
  return error instanceof SqlConflict && error.reason === 'no-table'
}

/** A statement that was refused since somebody was quicker has done nothing. @throws anything else */
export function ignoreWriteConflict(error: unknown): undefined {
  if (!(error instanceof SqlConflict) || error.reason !== 'write-conflict') throw error
}

/** What an error of a database means. */
export type ErrorCategory =
  | ConflictReason
  /** It cannot now, and has not done it. */
  | 'unavailable'
  /** It has not done it, and this connection will be of no use later on either. */
  | 'reconnect'
  /** It says nothing of what became of the statement. */
  | 'unknown'
  /** It refuses, and will refuse again. */
  | 'refused'

/** SQLSTATE, or the class in its first two digits. https://www.postgresql.org/docs/current/errcodes-appendix.html */
const POSTGRES: Readonly<Record<string, ErrorCategory>> = {
  '40001': 'write-conflict', // serialization_failure
  '40P01': 'write-conflict', // deadlock_detected
  // Of several who make the table at a time all but one may get these, in spite of IF NOT EXISTS.
  '23505': 'write-conflict', // unique_violation
  '42P07': 'write-conflict', // duplicate_table
  '42710': 'write-conflict', // duplicate_object
  '42P01': 'no-table', // undefined_table
  '25006': 'reconnect', // read_only_sql_transaction
  '57P': 'reconnect', // starting, database dropped, idle for too long
  '57014': 'unavailable', // query_canceled
  '55P03': 'unavailable', // lock_not_available
  '53': 'unavailable', // too many connections, out of memory
  '25P03': 'reconnect', // idle_in_transaction_session_timeout
  // These can also interrupt a commit, or follow it.
  '57P01': 'unknown', // admin_shutdown
  '57P02': 'unknown', // crash_shutdown
  '25P04': 'unknown', // transaction_timeout
  '53100': 'unknown', // disk_full
  '58': 'unknown', // system_error
  '40003': 'unknown', // statement_completion_unknown
  // Poolers report a server that was lost before its reply with these.
  '08': 'unknown', // connection_exception
  XX000: 'unknown', // internal_error
}

/** https://dev.mysql.com/doc/mysql-errors/8.4/en/server-error-reference.html, https://mariadb.com/kb/en/mariadb-error-code-reference/ */
const MYSQL: Readonly<Record<string, ErrorCategory>> = {
  1213: 'write-conflict', // ER_LOCK_DEADLOCK; Galera says so at the commit
  1062: 'write-conflict', // ER_DUP_ENTRY
  1020: 'write-conflict', // ER_CHECKREAD: MariaDB, for a row that was changed since the transaction began
  3101: 'write-conflict', // ER_TRANSACTION_ROLLBACK_DURING_COMMIT: Group Replication
  1146: 'no-table', // ER_NO_SUCH_TABLE
  1290: 'reconnect', // ER_OPTION_PREVENTS_STATEMENT: --read-only
  1792: 'reconnect', // ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION
  1836: 'reconnect', // ER_READ_ONLY_MODE
  4031: 'reconnect', // ER_CLIENT_INTERACTION_TIMEOUT
  1047: 'reconnect', // ER_UNKNOWN_COM_ERROR: a node of Galera that is not in step
  1040: 'unavailable', // ER_CON_COUNT_ERROR
  1203: 'unavailable', // ER_TOO_MANY_USER_CONNECTIONS
  1226: 'unavailable', // ER_USER_LIMIT_REACHED
  1205: 'unavailable', // ER_LOCK_WAIT_TIMEOUT
  3024: 'unavailable', // ER_QUERY_TIMEOUT
  1969: 'unavailable', // ER_STATEMENT_TIMEOUT: MariaDB
  1041: 'unavailable', // ER_OUT_OF_RESOURCES
  // These can also interrupt a commit, or follow it.
  1053: 'unknown', // ER_SERVER_SHUTDOWN
  1317: 'unknown', // ER_QUERY_INTERRUPTED
  1927: 'unknown', // ER_CONNECTION_KILLED
  1021: 'unknown', // ER_DISK_FULL
  1180: 'unknown', // ER_ERROR_DURING_COMMIT
  1598: 'unknown', // ER_BINLOG_LOGGING_IMPOSSIBLE
  3100: 'unknown', // ER_RUN_HOOK_ERROR: a replication plugin has failed
  // What a proxy says of a server behind it.
  2006: 'unknown', // CR_SERVER_GONE_ERROR
  2013: 'unknown', // CR_SERVER_LOST
  9001: 'unavailable', // ProxySQL: no connection in time
}

/** A lock wait failed or timed out: PostgreSQL's code, then those of NOWAIT and of statement timeouts on MySQL and MariaDB. */
const ROW_LOCKED: ReadonlySet<string> = new Set(['55P03', '1205', '3572', '3024', '1969'])

/** The numbers of servers and proxies; what lies outside is a library's or the system's own. */
const MIN_SERVER_ERRNO = 1_000
const MAX_SERVER_ERRNO = 9_999

/** What an error means; undefined: it is not the database's, and nobody knows what became of the statement. */
export function categoryOf(error: unknown, dialect: SqlDriver['dialect']): ErrorCategory | undefined {
  if (typeof error !== 'object' || error === null) return undefined
  const { code, severity, errno } = error as { code?: unknown; severity?: unknown; errno?: unknown }
  if (dialect === 'mysql') {
    const isFromServer = typeof errno === 'number' && errno >= MIN_SERVER_ERRNO && errno <= MAX_SERVER_ERRNO
    return isFromServer ? (MYSQL[errno] ?? 'refused') : undefined
  }
  // Without the severity it may be one of the system's, such as EPIPE.
  if (typeof code !== 'string' || severity === undefined) return undefined
  return POSTGRES[code] ?? POSTGRES[code.slice(0, 3)] ?? POSTGRES[code.slice(0, 2)] ?? 'refused'
}

/** What is known of a statement that failed. */
export interface StatementFailure {
  readonly error: unknown
  readonly dialect: SqlDriver['dialect']
  /** Nothing lasts of what was sent so far: there was no connection, or its transaction is not committed. */
  readonly uncommitted: boolean
}

/** The error that the engine knows what to do with. */
export function toEngineError({ error, dialect, uncommitted }: StatementFailure): EngineError | SqlConflict {
  if (error instanceof EngineError || error instanceof SqlConflict) return error
  const category = categoryOf(error, dialect)
  if (category === 'write-conflict' || category === 'no-table') return new SqlConflict(category, error)
  const isNotApplied = uncommitted || (category !== undefined && category !== 'unknown')
  return engineError(kindOf(category, error), isNotApplied ? 'not-applied' : 'unknown', error)
}

/** Whether a statement had no effect because another transaction has written or locked one of its rows. */
export function isContended(error: unknown): boolean {
  if (error instanceof SqlConflict) return error.reason === 'write-conflict'
  return error instanceof EngineError && error.outcome === 'not-applied' && ROW_LOCKED.has(codeOf(error))
}

/** The error for a failed connection attempt if another attempt would fail too, as with a wrong password. */
export function loginRefusal(error: unknown, dialect: SqlDriver['dialect']): EngineError | undefined {
  // Poolers also use internal_error for an unknown user or tenant.
  if (fieldOf(error, 'code') === 'XX000') return engineError('refused', 'not-applied', error)
  const failure = toEngineError({ error, dialect, uncommitted: true })
  return failure instanceof EngineError && failure.kind === 'refused' ? failure : undefined
}

/** The code of the database's error; '': it has none. */
export function codeOf(error: unknown): string {
  const cause = isError(error) ? error.cause : undefined
  const [errno, name] = [fieldOf(cause, 'errno'), fieldOf(cause, 'code')]
  const code = typeof errno === 'number' ? errno : name
  return typeof code === 'string' || typeof code === 'number' ? String(code) : ''
}

/** The same error for a statement that only reads, whose outcome is therefore known. */
export function asNotApplied({ kind, cause, message }: EngineError): EngineError {
  return new EngineError(message, { kind, outcome: 'not-applied', cause })
}

/** Whether a connection may be used after this. */
export function isUsableAfter(error: unknown, dialect: SqlDriver['dialect']): boolean {
  const category = categoryOf(error, dialect)
  return category !== undefined && category !== 'reconnect' && category !== 'unknown'
}

/** A TypeError is a library's: it does not take what was given. */
function kindOf(category: ErrorCategory | undefined, error: unknown): EngineErrorKind {
  return category === 'refused' || error instanceof TypeError ? 'refused' : 'unavailable'
}

function engineError(
  kind: EngineErrorKind,
  outcome: EngineErrorDetails['outcome'],
  error: unknown,
): EngineError {
  return new EngineError(toReadableError(error).message, { kind, outcome, cause: error })
}

/** Why something failed, in words: of several addresses that were tried in vain there is a code only. */
export function toReadableError(error: unknown): Error {
  if (!isError(error)) return new Error('the driver does not say why', { cause: error })
  const { message, sqlMessage, code } = error as { message: string; sqlMessage?: unknown; code?: unknown }
  // The package mariadb puts the whole statement into the message.
  const candidates = [sqlMessage, message, code].filter((text) => typeof text === 'string')
  const description = candidates.find((text) => text !== '') ?? error.name
  return description === message ? error : new Error(description, { cause: error })
}
