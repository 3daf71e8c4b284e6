import { systemClock } from '../../../util/clock.js'
import { categoryOf } from '../connections/errors.js'
import type { SqlConnection } from '../connections/driver.js'
import { SERVER_MARGIN_MS, serverTimeoutMs, type RawConnection } from './base-connection.js'

/**
 * Overrides the global variables and whatever `init_connect` has set. A read-only default is left alone, because
 * operators use it to fence a demoted primary.
 */
const VARIABLES = [
  // With CHAIN, the statements after a COMMIT would stay uncommitted in spite of autocommit.
  "autocommit = 1, completion_type = 'NO_CHAIN'",
  // Other modes change the grammar (ORACLE), literals (EMPTY_STRING_IS_NULL) or the table's engine.
  "sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', unique_checks = 1",
  // Otherwise the server may drop rows from a result, or refuse a statement for its plan.
  'sql_select_limit = 18446744073709551615, sql_safe_updates = 0, sql_big_selects = 1',
  // A thread that waits for a row, a table or a backup does not notice that its client has gone.
  'innodb_lock_wait_timeout = 1, lock_wait_timeout = 1',
  // Frees the rows of a transaction whose connection has died. The pool closes or pings idle connections sooner.
  'wait_timeout = 15',
].join(', ')

/** Makes a new session independent of the server's defaults. `timeoutMs` is how long the client waits for a reply. */
export async function configureSession(connection: SqlConnection, timeoutMs: number): Promise<void> {
  const ms = serverTimeoutMs(timeoutMs)
  // Each server executes one of these comments and skips the other.
  const mysql = `/*!50708 , max_execution_time = ${String(ms)} */`
  const mariadb = `/*M! , max_statement_time = ${String(ms / 1_000)}, idle_transaction_timeout = 0,
    idle_readonly_transaction_timeout = 0, idle_write_transaction_timeout = 0 */`
  await connection.run(`SET NAMES utf8mb4, SESSION ${VARIABLES} ${mysql} ${mariadb}`, [])
  // READ UNCOMMITTED shows grants that may be rolled back, and READ COMMITTED cannot write to a statement-based binary log.
  await connection.run('SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ', [])
  // Autocommit does not apply inside a transaction that `init_connect` has begun.
  await connection.run('ROLLBACK', [])
  // A fixed timestamp would stop the session's clock. If the server forbids this SET, `init_connect` cannot have set
  // one either.
  await connection.run('SET SESSION timestamp = DEFAULT', []).catch((error: unknown) => {
    if (categoryOf(error, 'mysql') === undefined) throw error
  })
}

/**
 * Rejects replies that may have come after the server's time limit, which a stalled process can read before its own
 * timer fires. If MariaDB interrupts a wait for a semi-synchronous replica, it reports success without a warning.
 * For the same reason, a statement that we gave up is never ended with KILL.
 */
export function rejectingLateReplies(send: RawConnection['send'], timeoutMs: number): RawConnection['send'] {
  const trustedMs = serverTimeoutMs(timeoutMs) - SERVER_MARGIN_MS / 2
  return async (text, values) => {
    const sentAtMs = systemClock.now()
    const result = await send(text, values)
    if (systemClock.now() - sentAtMs < trustedMs) return result
    throw new Error(`The database has not answered within ${String(timeoutMs)} ms`)
  }
}
