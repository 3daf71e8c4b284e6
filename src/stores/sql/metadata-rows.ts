import { randomUUID } from 'node:crypto'
import type { Delivery } from '../../engine/engine.js'
import type { PresenceOperation, ServerIdentifyReply } from '../../engine/operations.js'
import { unlessQuicker } from './connections/errors.js'
import type { RowId } from './dialects/dialect.js'
import { newVersion, rowOf, shownName } from './dialects/names.js'
import type { Table } from './table.js'

/** As on Redis. */
const PREFIX = 'holdfast_process:'
/** The row that says which data these are; no name has such a digest. */
const IDENTITY: RowId = '0'.repeat(64)

/** What processes tell of themselves, and what the table tells of itself: rows of their own, whose texts nobody else reads. */
export class Processes {
  /** Finds the names of their rows. */
  readonly pattern: string = `${PREFIX}*`
  readonly #table: Table

  constructor(table: Table) {
    this.#table = table
  }

  clientIn(name: string): string {
    return name.slice(PREFIX.length)
  }

  async execute(operation: PresenceOperation, delivery: Delivery): Promise<unknown> {
    const name = PREFIX + operation.client
    if (operation.op === 'presence.read') {
      const { nowMs, row } = await this.#table.row(rowOf(name))
      const isThere = row !== undefined && row.untilMs > nowMs
      return isThere ? { outcome: 'known', record: row.text } : { outcome: 'unknown' }
    }
    const [text, ttlMs] = operation.op === 'presence.write' ? [operation.record, operation.ttlMs] : ['', 0]
    const row = { id: rowOf(name), name: shownName(name), version: newVersion(), text }
    await this.#table.put(row, ttlMs, { delivery })
    return { outcome: operation.op === 'presence.write' ? 'written' : 'deleted' }
  }

  /** Equal ids mean that two addresses lead to the same data: they are drawn when somebody first asks. */
  async identify(delivery: Delivery): Promise<ServerIdentifyReply> {
    for (;;) {
      const found = (await this.#table.rows([IDENTITY], { delivery })).rows.get(IDENTITY)
      if (found !== undefined) return { runId: found.text, dataId: found.text }
      const endless = { untilMs: 0, goneMs: Number.MAX_SAFE_INTEGER }
      const row = { id: IDENTITY, name: 'holdfast', version: newVersion(), text: randomUUID(), ...endless }
      await this.#table.run((dialect) => dialect.insert([row]), { delivery }).catch(unlessQuicker)
    }
  }
}
