import type { SqlQuery } from '../../../util/sql-query.ts'
import { objectHandlers } from '../../../engine/model-handlers.ts'
import { FREE } from '../../../engine/model/state.ts'
import type { RenewRequest, RenewReply } from '../../../engine/operations.ts'
import type { SqlDriver } from '../connections/driver.ts'
import { rowIdOf } from '../dialects/names.ts'
import { decode } from '../rows/codec.ts'
import { SnapshotStore } from '../rows/snapshot-store.ts'
import type { RowSnapshot } from '../dialects/dialect.ts'
import type { Table } from '../table.ts'
import { LOCK_ROW_BY_DIALECT } from './lock-row.ts'

/** The lock table, and the kind of database that stores it. */
export interface ConfirmTarget {
  readonly table: Table
  readonly dialect: SqlDriver['dialect']
}

type RenewHandler = (renewal: RenewRequest<string>, states: SnapshotStore) => RenewReply

const OPERATION_HANDLERS: Readonly<Record<string, unknown>> = objectHandlers
const NO_TRANSACTION_MESSAGE =
  "confirm must run inside the transaction that it protects, but here no transaction is open. Call it after BEGIN, and query the transaction's connection instead of the pool"
const ROW_INVISIBLE_MESSAGE =
  "confirm cannot see the lock's row in this transaction. At REPEATABLE READ or SERIALIZABLE, acquire the lock before BEGIN. With row-level security, give the transaction's role access to all rows of the lock table"

/**
 * Locks the lock's table row inside the caller's transaction, and resolves to whether the owner still holds
 * the lock. Does not use the engine's own connections, because the caller's transaction may be blocking them.
 * Errors from `query` are passed on.
 * @throws TypeError if no transaction is open, if the transaction is on another database, or if it may be
 * unable to see the row
 */
export async function confirm(
  renewal: RenewRequest<string>,
  query: SqlQuery,
  { table, dialect }: ConfirmTarget,
): Promise<boolean> {
  const [hold] = renewal.holds
  if (hold === undefined) return false
  // Acquiring the lock has already located the table, so this call sends no query.
  const { table: name } = await table.dialect()
  const lockedRow = await LOCK_ROW_BY_DIALECT[dialect](query, name, rowIdOf(hold.name))
  if (lockedRow === undefined) throw new TypeError(NO_TRANSACTION_MESSAGE)
  const { database } = table
  if (database !== undefined && lockedRow.database !== database)
    throw new TypeError(
      `confirm needs a transaction on the database that has the locks, ${JSON.stringify(database)}, but this transaction is on ${JSON.stringify(lockedRow.database)}`,
    )
  if (lockedRow.row === undefined && lockedRow.filtered === true) throw new TypeError(ROW_INVISIBLE_MESSAGE)
  return isHeld(renewal, hold.name, lockedRow)
}

/** Whether the owner still holds the lock. Checks this by simulating a renewal on the row in memory. */
function isHeld(renewal: RenewRequest<string>, name: string, { nowMs, row }: RowSnapshot): boolean {
  const states = new SnapshotStore(nowMs, new Map([[name, row === undefined ? FREE : decode(row)]]))
  return (OPERATION_HANDLERS[renewal.op] as RenewHandler)(renewal, states).results[0] === 'renewed'
}
