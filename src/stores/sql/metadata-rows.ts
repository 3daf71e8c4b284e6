import { randomUUID } from 'node:crypto'
import { pause, type Clock } from '../../util/clock.ts'
import type { Delivery } from '../../engine/engine.ts'
import type { PresenceOperation, ReplyOf, ServerIdentifyReply } from '../../engine/operations.ts'
import { isContended, SqlConflict } from './connections/errors.ts'
import type { RowId } from './dialects/dialect.ts'
import { newVersion, rowIdOf, escapeName } from './dialects/names.ts'
import type { Table } from './table.ts'

/**
 * The name prefix of presence rows, each of which describes a running process. Redis uses the same prefix.
 */
export const PRESENCE_PREFIX = 'holdfast_process:'
/**
 * The id of the row that stores the table's random identifier. Other row ids are SHA-256 hashes, so in
 * practice none of them is all zeros.
 */
const IDENTITY_ROW_ID: RowId = '0'.repeat(64)
const IDENTITY_RETRY_MS = 20

/** Reads and writes the rows that are not locks: the presence records of processes, and the table's id. */
export class MetadataRows {
  readonly #table: Table
  readonly #clock: Clock

  constructor(table: Table, clock: Clock) {
    this.#table = table
    this.#clock = clock
  }

  async execute(operation: PresenceOperation, delivery: Delivery): Promise<ReplyOf<PresenceOperation>> {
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

  /**
   * Returns the table's random id, creating it on first use. Equal ids show that two addresses lead to the same data.
   */
  async identify(delivery: Delivery): Promise<ServerIdentifyReply> {
    for (;;) {
      const identityRow = (await this.#table.readRows([IDENTITY_ROW_ID], { delivery })).rows.get(
        IDENTITY_ROW_ID,
      )
      if (identityRow !== undefined) return { runId: identityRow.doc, dataId: identityRow.doc }
      const neverExpiringColumns = { untilMs: 0, goneMs: Number.MAX_SAFE_INTEGER }
      const row = {
        id: IDENTITY_ROW_ID,
        name: 'holdfast',
        version: newVersion(),
        doc: randomUUID(),
        ...neverExpiringColumns,
      }
      try {
        await this.#table.run((dialect) => dialect.insert([row]), { delivery })
      } catch (error) {
        // Another instance is inserting the row, and may not have committed yet.
        if (!isContended(error)) throw error
        if (!(error instanceof SqlConflict)) await pause(this.#clock, IDENTITY_RETRY_MS, true)
      }
    }
  }
}
