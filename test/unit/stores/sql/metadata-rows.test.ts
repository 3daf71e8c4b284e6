import { expect, test } from 'vitest'
import { EngineError, newDelivery } from '../../../../src/engine/engine.ts'
import { MetadataRows } from '../../../../src/stores/sql/metadata-rows.ts'
import { Table } from '../../../../src/stores/sql/table.ts'
import { SqlConflict } from '../../../../src/stores/sql/connections/errors.ts'
import type { Connections } from '../../../../src/stores/sql/connections/connections.ts'
import { ManualClock } from '../../../../src/util/clock.ts'

test('MetadataRows.identify() rejects without retrying if the user may not write', async () => {
  const refusal = new EngineError('permission denied', { kind: 'refused', outcome: 'not-applied' })
  let reads = 0
  const table = {
    readRows: () => {
      reads += 1
      return reads > 3
        ? Promise.reject(new Error('asked again'))
        : Promise.resolve({ nowMs: 0, rows: new Map() })
    },
    run: () => Promise.reject(refusal),
  }
  const metadata = new MetadataRows(table as unknown as Table, new ManualClock())
  await expect(metadata.identify(newDelivery())).rejects.toBe(refusal)
  expect(reads).toBe(1)
})

test('Table.upsert() retries after write conflicts', async () => {
  let sent = 0
  const connections: Partial<Connections> = {
    run: () =>
      ++sent < 3
        ? Promise.reject(new SqlConflict('write-conflict', undefined))
        : Promise.resolve({ rows: [], count: 1 }),
  }
  const table = new Table(
    connections as Connections,
    { dialect: 'mysql' },
    { table: { schema: 'public', name: 'locks' }, createTable: false },
  )
  await table.upsert({ id: 'a', name: 'a', version: 1, doc: '{}' }, 1_000)
  expect(sent).toBe(3)
})
