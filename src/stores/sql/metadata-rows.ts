import { randomUUID } from 'node:crypto'
import type { Delivery } from '../../engine/engine.js'
import type { PresenceOperation, ServerIdentifyReply } from '../../engine/operations.js'
import { ignoreWriteConflict } from './connections/errors.js'
import type { RowId } from './dialects/dialect.js'
import { newVersion, rowIdOf, escapeName } from './dialects/names.js'
import type { Table } from './table.js'

/** As on Redis. */
const PRESENCE_PREFIX = 'holdfast_process:'
/** The row that says which data these are; no name has such a digest. */
const IDENTITY_ROW_ID: RowId = '0'.repeat(64)

/** What processes tell of themselves, and what the table tells of itself: rows of their own, whose texts nobody else reads. */
export class MetadataRows {
  /** Finds the names of their rows. */
  readonly presencePattern: string = `${PRESENCE_PREFIX}*`
  readonly #table: Table

  constructor(table: Table) {
    this.#table = table
  }

  clientIdOf(name: string): string {
    return name.slice(PRESENCE_PREFIX.length)
  }

  async execute(operation: PresenceOperation, delivery: Delivery): Promise<unknown> {
    const name = PRESENCE_PREFIX + operation.client
    if (operation.op === 'presence.read') {
      const { nowMs, row } = await this.#table.readRow(rowIdOf(name))
      const isLive = row !== undefined && row.untilMs > nowMs
      return isLive ? { outcome: 'known', record: row.doc } : { outcome: 'unknown' }
    }
    const [doc, ttlMs] = operation.op === 'presence.write' ? [operation.record, operation.ttlMs] : ['', 0]
    const row = { id: rowIdOf(name), name: escapeName(name), version: newVersion(), doc }
    await this.#table.upsert(row, ttlMs, { delivery })
    return { outcome: operation.op === 'presence.write' ? 'written' : 'deleted' }
  }

  /** Equal ids mean that two addresses lead to the same data: they are drawn when somebody first asks. */
  async identify(delivery: Delivery): Promise<ServerIdentifyReply> {
    for (;;) {
      const found = (await this.#table.readRows([IDENTITY_ROW_ID], { delivery })).rows.get(IDENTITY_ROW_ID)
      if (found !== undefined) return { runId: found.doc, dataId: found.doc }
      const noExpiry = { untilMs: 0, goneMs: Number.MAX_SAFE_INTEGER }
      const row = {
        id: IDENTITY_ROW_ID,
        name: 'holdfast',
        version: newVersion(),
        doc: randomUUID(),
        ...noExpiry,
      }
      await this.#table.run((dialect) => dialect.insert([row]), { delivery }).catch(ignoreWriteConflict)
    }
  }
}
