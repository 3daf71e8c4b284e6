/** SQLite's statements are synchronous, so work on many rows must be spread over turns of the event loop. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { PAGE_SIZE } from '../../../../src/stores/sql/dialects/dialect.ts'
import { LockFile } from '../../../../src/stores/sql/sqlite/file.ts'
import { systemClock } from '../../../../src/util/clock.ts'
import { connect, lockFileForTest, openRaw } from './lock-file.ts'

/** Only `recordTurns` advances the clock, so that the machine's load does not change the length of a turn. */
let nowMs: number
beforeEach(() => {
  nowMs = Math.ceil(systemClock.now())
  vi.spyOn(systemClock, 'now').mockImplementation(() => nowMs)
})
afterEach(() => void vi.restoreAllMocks())

/** Makes each statement seem slow, and returns the number of rows that it read or wrote, by turn of the event loop. */
function recordTurns(otherWorkMs = 0): readonly (readonly number[])[] {
  // Use up the turn that the set-up has begun.
  nowMs += 1
  const turns: number[][] = []
  let currentTurn: number[] | undefined
  const endTurn = (): void => {
    nowMs += otherWorkMs
    currentTurn = undefined
    immediate = setImmediate(endTurn)
  }
  let immediate = setImmediate(endTurn)
  onTestFinished(() => clearImmediate(immediate))
  const record = (rowCount: number): void => {
    nowMs += 1
    if (currentTurn === undefined) turns.push((currentTurn = []))
    currentTurn.push(rowCount)
  }
  const [read, write] = [Reflect.get(LockFile.prototype, 'read'), Reflect.get(LockFile.prototype, 'write')]
  vi.spyOn(LockFile.prototype, 'read').mockImplementation(function (this: LockFile, ...args) {
    const rows = read.apply(this, args)
    record(rows.length)
    return rows
  })
  vi.spyOn(LockFile.prototype, 'write').mockImplementation(function (this: LockFile, script) {
    record(script.steps.length)
    return write.call(this, script)
  })
  return turns
}

const mostRowsOf = (turns: readonly (readonly number[])[]): number =>
  Math.max(...turns.map((turn) => turn.reduce((sum, rowCount) => sum + rowCount)))

const PAGE_COUNT = 10

/** Creates a file with many free rows. `goneMs` says since when they have been empty. */
async function fileWithRows(goneMs: number) {
  const { path, url } = lockFileForTest()
  const holdfast = await connect(url, { identity: false })
  await holdfast.lock('held').acquire()
  const raw = await openRaw(path)
  raw.exec(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${PAGE_COUNT * PAGE_SIZE})
    INSERT INTO holdfast_locks (id, name, version, until_ms, gone_ms, doc)
    SELECT lower(hex(randomblob(32))), 'order:' || i, i, 0, ${goneMs}, '' FROM n`)
  const countRows = () =>
    raw.prepare("SELECT count(*) AS n FROM holdfast_locks WHERE name LIKE 'order:%'").all()[0]?.['n']
  return { url, holdfast, raw, countRows }
}

/** Connects a Holdfast whose first call starts a sweep, at the first row. */
function connectSweeper(url: string) {
  vi.spyOn(Math, 'random').mockReturnValue(0)
  return connect(url, { identity: false })
}

test('a sweep deletes old rows a page per turn', async () => {
  const { url, countRows } = await fileWithRows(0)
  const sweeper = await connectSweeper(url)
  const turns = recordTurns()
  await sweeper.lock('held').isLocked()
  await expect.poll(countRows).toBe(0)
  expect(mostRowsOf(turns)).toBeLessThan(2 * PAGE_SIZE)
})

test('a sweep passes the rows that stay a page per turn', async () => {
  const { url, raw, countRows } = await fileWithRows(Date.now())
  raw.exec(`UPDATE holdfast_locks SET gone_ms = 0
    WHERE id = (SELECT max(id) FROM holdfast_locks WHERE name LIKE 'order:%')`)
  const sweeper = await connectSweeper(url)
  const turns = recordTurns()
  await sweeper.lock('held').isLocked()
  await expect.poll(countRows).toBe(PAGE_COUNT * PAGE_SIZE - 1)
  expect(turns.length).toBeGreaterThanOrEqual(PAGE_COUNT)
})

test('close() ends a sweep', async () => {
  const { url, holdfast, countRows } = await fileWithRows(0)
  const sweeper = await connectSweeper(url)
  recordTurns()
  await sweeper.lock('held').isLocked()
  await sweeper.close()
  // Each of these calls takes a turn, in which a sweep would run a statement.
  for (let turn = 0; turn < 4 * PAGE_COUNT; turn++) await holdfast.lock('held').isLocked()
  expect(countRows()).toBeGreaterThan(0)
})

test('listings of locks and jobs read a page per turn', async () => {
  const { holdfast } = await fileWithRows(Date.now())
  const turns = recordTurns()
  const names = []
  for await (const { name } of holdfast.locks()) names.push(name)
  expect([names, await holdfast.jobs()]).toEqual([['held'], []])
  expect(mostRowsOf(turns)).toBeLessThan(2 * PAGE_SIZE)
})

test('waiters for many locks need many turns for their statements', async () => {
  const { url } = lockFileForTest()
  const [holder, waiter] = [await connect(url, { identity: false }), await connect(url, { identity: false })]
  const names = Array.from({ length: PAGE_SIZE + 1 }, (_, i) => `order:${i}`)
  await Promise.all(names.map((name) => holder.lock(name).acquire()))
  const turns = recordTurns()
  const controller = new AbortController()
  const waits = Promise.allSettled(
    names.map((name) => waiter.lock(name).acquire({ signal: controller.signal })),
  )
  onTestFinished(async () => {
    controller.abort()
    await waits
  })
  // Each waiter marks its row as awaited, with a statement of its own.
  await expect.poll(() => turns.flat().length).toBeGreaterThan(names.length)
  expect(Math.max(...turns.map((turn) => turn.length))).toBeLessThan(20)
  // The check for dead holders reads the rows of all these locks, every 100 ms.
  await expect.poll(() => Math.max(...turns.flat())).toBeGreaterThanOrEqual(PAGE_SIZE / 2)
  expect(Math.max(...turns.flat())).toBeLessThanOrEqual(PAGE_SIZE)
})

test('a slow event loop runs several statements per turn, so that renewals do not fall behind', async () => {
  const holdfast = await connect(lockFileForTest().url, { identity: false })
  const lease = await holdfast.fairLock('held').acquire()
  const turns = recordTurns(20)
  for (let i = 0; i < 40; i++) await lease.extend(60_000)
  expect(turns.flat().length / turns.length).toBeGreaterThan(3)
  expect(Math.max(...turns.map((turn) => turn.length))).toBeLessThan(10)
})
