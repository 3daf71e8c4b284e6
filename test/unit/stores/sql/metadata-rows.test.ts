import { expect, test } from 'vitest'
import { EngineError, newDelivery } from '../../../../src/engine/engine.js'
import { MetadataRows } from '../../../../src/stores/sql/metadata-rows.js'
import { Table } from '../../../../src/stores/sql/table.js'
import { SqlConflict } from '../../../../src/stores/sql/connections/errors.js'
import type { Connections } from '../../../../src/stores/sql/connections/connections.js'

test('who may not write is told so, and does not ask again and again which data these are', async () => {
  const refusal = new EngineError('permission denied', { kind: 'refused', outcome: 'not-applied' })
  let looks = 0
  const table = {
    readRows: () => {
      looks += 1
      return looks > 3
        ? Promise.reject(new Error('asked again'))
        : Promise.resolve({ nowMs: 0, rows: new Map() })
    },
    run: () => Promise.reject(refusal),
  }
  const processes = new MetadataRows(table as unknown as Table)
  await expect(processes.identify(newDelivery())).rejects.toBe(refusal)
  expect(looks).toBe(1)
})

test('a row of its own is written although others are quicker at first', async () => {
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
