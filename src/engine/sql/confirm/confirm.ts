import { fieldOf, firstRow, type SqlQuery } from '../../../sql-query.js'
import { objectHandlers } from '../../by-model/handlers.js'
import { FREE } from '../../model/state.js'
import type { Renew, RenewReply } from '../../operations.js'
import type { SqlDriver } from '../connections/port.js'
import { rowOf } from '../dialects/names.js'
import { decode } from '../rows/codec.js'
import { Moment } from '../rows/moment.js'
import type { SeenRow } from '../shared-looks.js'
import type { Table } from '../table.js'
import { STATEMENTS } from './statements.js'

/** The lock table, and the kind of database that stores it. */
export interface ConfirmTarget {
  readonly table: Table
  readonly dialect: SqlDriver['dialect']
}

type RenewHandler = (renewal: Renew<string>, states: Moment) => RenewReply

const HANDLERS: Readonly<Record<string, unknown>> = objectHandlers
const OUTSIDE =
  'confirm needs the connection of the transaction that writes, after its BEGIN: here no transaction is open, as with a query that goes to the pool'
const ELSEWHERE =
  'confirm needs a transaction on the database that has the locks: this one has another table of that name'

/** Locks the row of a hold in the caller's transaction, and resolves to whether the hold is still there. */
export async function confirm(
  renewal: Renew<string>,
  query: SqlQuery,
  { table, dialect }: ConfirmTarget,
): Promise<boolean> {
  const [hold] = renewal.holds
  if (hold === undefined) return false
  const id = rowOf(hold.name)
  const statements = STATEMENTS[dialect]
  const found = firstRow(await query(statements.lock((await table.dialect()).table, id), []))
  const doc = fieldOf(found, 'doc')
  // Some libraries parse every text that looks like JSON.
  const text = typeof doc === 'string' ? doc : JSON.stringify(doc ?? '')
  const row = found === undefined ? undefined : { untilMs: Number(fieldOf(found, 'until_ms')), text }
  if (!isHeld(renewal, hold.name, { nowMs: Number(fieldOf(found, 'now_ms')), row })) {
    if (isHeld(renewal, hold.name, await table.row(id))) throw new TypeError(ELSEWHERE)
    return false
  }
  const isUnlocked = await table.look((current) => ({
    text: `${statements.lock(current.table, id)} SKIP LOCKED`,
    values: [],
    read: ({ rows }) => rows.length > 0,
  }))
  if (isUnlocked) throw new TypeError(OUTSIDE)
  return true
}

/** Whether the model would renew the hold in this row. */
function isHeld(renewal: Renew<string>, name: string, { nowMs, row }: SeenRow): boolean {
  const states = new Moment(nowMs, new Map([[name, row === undefined ? FREE : decode(row)]]))
  return (HANDLERS[renewal.op] as RenewHandler)(renewal, states).results[0] === 'renewed'
}
