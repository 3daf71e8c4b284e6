/** How many rows a sweep reads and leaves. The sweeper is the same on every database. */
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { Connections } from '../../../../src/stores/sql/connections/connections.ts'
import { FOREVER_MS, PAGE_SIZE } from '../../../../src/stores/sql/dialects/dialect.ts'
import { LockFile } from '../../../../src/stores/sql/sqlite/file.ts'
import { Sweeper } from '../../../../src/stores/sql/sweeper.ts'
import { Table } from '../../../../src/stores/sql/table.ts'
import { systemClock } from '../../../../src/util/clock.ts'
import { lockFileForTest, openRaw } from './lock-file.ts'

afterEach(() => void vi.restoreAllMocks())

async function tableWith(permanentCount: number) {
  const file = lockFileForTest()
  const driver = await file.openDriver()
  const connections = new Connections(driver, { maxConnections: 1, timeoutMs: 30_000, clock: systemClock })
  onTestFinished(() => connections.close())
  const table = new Table(connections, driver, { table: { name: 'locks' }, createTable: true })
  // The first statement creates the table.
  await table.readRows([])
  const raw = await openRaw(file.path)
  raw.exec('PRAGMA synchronous = OFF')
  let nameCount = 0
  // A multiplicative hash spreads the ids, and is the same in every run.
  const add = (length: number, goneMs: number): void => {
    raw.exec(`WITH RECURSIVE n (i) AS (SELECT ${nameCount + 1} UNION ALL SELECT i + 1 FROM n LIMIT ${length})
      INSERT INTO locks (id, name, version, until_ms, gone_ms, doc)
      SELECT printf('%08x', i * 2654435761 % 4294967296), '', 1, 0, ${goneMs}, '' FROM n ORDER BY 1`)
    nameCount += length
  }
  add(permanentCount, FOREVER_MS)
  const count = (goneMs: number) =>
    Number(raw.prepare(`SELECT count(*) AS n FROM locks WHERE gone_ms = ${goneMs}`).all()[0]?.['n'])
  const read = vi.spyOn(LockFile.prototype, 'read')
  /** Returns how many rows were read. A new sweeper starts at the fraction `start` of the table. */
  const sweep = async (start: number, sweeper = new Sweeper(systemClock, table)) => {
    vi.spyOn(Math, 'random').mockReturnValue(start)
    read.mockClear()
    await sweeper.sweep()
    expect(count(FOREVER_MS)).toBe(permanentCount)
    return read.mock.results.flatMap(({ value }): unknown => value).length
  }
  return { table, raw, sweep, addStale: (length: number) => add(length, 0), countStale: () => count(0) }
}

test.for([10, 1_000, 10_000])(
  'a sweep goes once round a table of %i rows, wherever it starts',
  async (size) => {
    const { raw, sweep, countStale } = await tableWith(size - 1)
    for (const [start, lastId] of [
      [0, 'f'],
      [0.5, '7'],
      [1 - 2 ** -32, 'fffffffe'],
    ] as const) {
      raw.exec(`INSERT INTO locks (id, name, version, until_ms, gone_ms, doc)
      VALUES ('${lastId.padEnd(64, 'f')}', '', 1, 0, 0, '')`)
      expect(await sweep(start)).toBeLessThanOrEqual(size + PAGE_SIZE)
      expect(countStale()).toBe(0)
    }
  },
)

test('a sweep of a large table with few stale rows stops early, and the next ones continue it', async () => {
  const { table, sweep, addStale, countStale } = await tableWith(29_000)
  addStale(50)
  const sweeper = new Sweeper(systemClock, table)
  for (let i = 0; i < 3; i++) expect(await sweep(0.5, sweeper)).toBeLessThanOrEqual(11_000)
  expect(countStale()).toBe(0)
})

test('a large table does not grow under steady new names, even if each process sweeps only once', async () => {
  const { sweep, addStale, countStale } = await tableWith(30_000)
  for (let round = 0; round < 8; round++) {
    addStale(1_000)
    await sweep((round * 0.618) % 1)
    expect(countStale()).toBeLessThan(3_000)
  }
  addStale(4_000)
  await sweep(0.5)
  expect(countStale()).toBe(0)
})
