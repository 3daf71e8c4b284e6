/** Compares the statement for a busy read lock with the model. */
import * as fc from 'fast-check'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import * as model from '../../../../src/engine/model/read-write.ts'
import { FREE, withoutExpired, type KeyState } from '../../../../src/engine/model/state.ts'
import type { ReadAcquire, ReleaseRequest } from '../../../../src/engine/operations.ts'
import type { Row } from '../../../../src/stores/sql/dialects/dialect.ts'
import { channelOf, reservationIdOf, rowIdOf } from '../../../../src/stores/sql/dialects/names.ts'
import { decode, encode } from '../../../../src/stores/sql/rows/codec.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { POOLS } from '../../../contract/sql-contracts.ts'
import { AdminClient } from '../../../contract/sql-environment.ts'
import { treatRowsAsBusy } from '../../../faults/databases/busy-semaphore-races.ts'
import { expectAgreement } from '../../../properties/compare-histories.ts'
import { DatabaseHarness } from '../../../properties/database-harness.ts'
import { READ_WRITE, readWriteAndLockHistories } from '../../../properties/read-write-history.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { writeRow } from '../../../support/databases/write-row.ts'
import { IS_FULL_MATRIX } from '../../../support/matrix.ts'
import { exchange, inOrderOfEffect, mostly } from './exchange-alone.ts'

type Operation = ReadAcquire | ReleaseRequest<'read.release'>

const HOUR_MS = 3_600_000
const server = startForSuite(() => startPostgres({ fast: true }))

/** The first id is a prefix of the second, also with the number of a hold after it. */
const owner = fc.constantFrom('c:1', 'c:10', 'c:2', 'c:3')
/** States are built an hour ago, so the first lease has expired, and the second is about to. */
const pastLease = mostly(fc.constantFrom(2 * HOUR_MS, 3 * HOUR_MS), 1, HOUR_MS + 4_000)

/** An operation of the model, from which a state is built. */
const pastSteps = fc
  .record({
    owner,
    leaseMs: pastLease,
    count: mostly(fc.constant(1), 2, 10),
    kind: fc.integer({ min: 0, max: 11 }),
  })
  .map(({ kind, ...fields }) => (state: KeyState, nowMs: number): KeyState => {
    const request = { name: '', writer: fields.owner, keepMs: 0, tombstoneMs: 0, ...fields }
    const { leaseMs } = fields
    const release = (more: object) => model.readRelease(state, { op: '', ...request, ...more }, nowMs).state
    if (kind === 0) return model.writeAcquire(state, { op: 'write.acquire', ...request }, nowMs).state
    if (kind === 1) return release({ tombstoneMs: leaseMs })
    if (kind === 2) return release({ keepMs: leaseMs })
    if (kind === 3) return { ...state, token: 7 }
    return model.readAcquire(state, { op: 'read.acquire', ...request }, nowMs).state
  })
const reservations = fc.option(
  fc.record({
    id: fc.constant('w'),
    waitedMs: fc.constant(1_000),
    permits: fc.constantFrom(1, 2, Number.MAX_SAFE_INTEGER),
    endMs: mostly(fc.constant(Date.now() + HOUR_MS), Date.now() - HOUR_MS),
  }),
  { nil: undefined, freq: 2 },
)
const operations = fc.oneof(
  fc.record({
    op: fc.constant('read.acquire' as const),
    owner: fc.oneof(owner, fc.constantFrom('c:4', 'c:5', 'c:6')),
    writer: fc.constant(''),
    count: mostly(fc.constant(1), 2),
    leaseMs: mostly(fc.constantFrom(HOUR_MS / 2, 5 * HOUR_MS), 4_000, Number.MAX_SAFE_INTEGER),
    waitedMs: fc.constantFrom(-1, 999, 1_000),
  }),
  fc.record({
    op: fc.constant('read.release' as const),
    owner: mostly(owner, 'c:4', 'c:5'),
    keepMs: mostly(fc.constant(0), HOUR_MS),
    tombstoneMs: mostly(fc.constant(0), HOUR_MS),
  }),
)
/** Groups of requests, each of which arrives twice: at once, or after other groups. */
const arrivals = fc
  .array(fc.array(operations, { minLength: 1, maxLength: 3 }), { minLength: 1, maxLength: 3 })
  .chain((groups) => fc.shuffledSubarray([...groups, ...groups], { minLength: 2 * groups.length }))

function applyModel(state: KeyState, operation: Operation, nowMs: number) {
  return operation.op === 'read.acquire'
    ? model.readAcquire(state, operation, nowMs)
    : model.readRelease(state, operation, nowMs)
}

/** Opens a connection that waits for locks, as another process would. */
async function openListener() {
  const client = new pg.Client(server().url)
  await client.connect()
  onTestFinished(() => client.end())
  let heardCount = 0
  client.on('notification', ({ payload }) => (heardCount += Number(payload === '0')))
  const channelFor = (name: string) => channelOf({ family: 'read-write', name })
  return {
    async awaitOnly(name: string) {
      await client.query(`UNLISTEN *; LISTEN ${channelFor(name)}`)
      await client.query('UPDATE holdfast_locks SET wait_ms = 1e15 WHERE id = $1', [
        Buffer.from(rowIdOf(name), 'hex'),
      ])
    },
    /** Resolves to the row's `gone_ms`, and whether a release was announced since the last call. */
    async look(name: string) {
      // This notification is delivered after all earlier ones, and before the next reply.
      await client.query(`NOTIFY ${channelFor(name)}`)
      const { rows } = await client.query<{ gone_ms: string }>(
        'SELECT gone_ms FROM holdfast_locks WHERE id = $1',
        [Buffer.from(rowIdOf(name), 'hex')],
      )
      const wasWoken = heardCount > 0
      heardCount = 0
      return { goneMs: Number(rows[0]?.gone_ms), wasWoken }
    },
  }
}

test(
  'the statement stores, answers and announces what the model would, also if it arrives twice or late',
  { timeout: 180_000 },
  async () => {
    await using admin = await AdminClient.open({ openPool: () => POOLS.pg(server().url) })
    const { table } = admin
    const listener = await openListener()
    const outcomes = new Set<string>()
    const histories = fc.array(pastSteps, { maxLength: 8 })
    const property = fc.property(histories, reservations, arrivals, async (steps, reservation, groups) => {
      const name = crypto.randomUUID()
      const id = rowIdOf(name)
      const builtAtMs = Date.now() - HOUR_MS
      const initial = encode(steps.reduce((state, step) => step(state, builtAtMs), FREE))
      let row: Row = { version: 1, ...initial }
      await writeRow(table, { id, name, version: 1, ...initial })
      await writeRow(table, {
        id: reservationIdOf(id),
        name,
        version: 1,
        ...encode({ ...FREE, reservation }),
      })
      await listener.awaitOnly(name)
      for (const group of groups) {
        const named = group.map((operation) => ({ ...operation, name }))
        const { requests, nowMs } = await exchange(table, name, named)
        let state = withoutExpired({ ...decode(row), reservation }, nowMs)
        let wakes = false
        for (const request of inOrderOfEffect(requests)) {
          const { state: next, reply, wake } = applyModel(state, request.operation as Operation, nowMs)
          expect(await request.reply).toEqual(reply)
          expect(request.tracker.hasWritten).toBe(['granted', 'released'].includes(reply.outcome))
          outcomes.add(reply.outcome)
          state = next
          wakes ||= wake !== false
        }
        expect(requests.filter(({ settled, tracker }) => !settled && tracker.hasWritten)).toEqual([])
        const stored = (await table.readRows([id])).rows.get(id) as Row
        const expected = encode({ ...state, reservation: undefined })
        // Unlike the model, the statement leaves expired tombstones in the row.
        const live = withoutExpired(decode(stored), nowMs)
        expect(encode(live)).toEqual(expected)
        const { goneMs, wasWoken } = await listener.look(name)
        expect(wasWoken).toBe(wakes)
        expect(stored.version !== row.version).toBe(requests.some(({ tracker }) => tracker.hasWritten))
        if (stored.version !== row.version) {
          expect(goneMs).toBeGreaterThanOrEqual(Math.max(expected.goneMs, nowMs))
          if (!/"[tf]":/.test(stored.doc))
            expect({ ...stored, goneMs }).toMatchObject({
              ...expected,
              goneMs: Math.max(expected.goneMs, nowMs),
            })
        }
        row = stored
      }
    })
    await fc.assert(property, { numRuns: IS_FULL_MATRIX ? 1_000 : 400 })
    expect([...outcomes]).toEqual(expect.arrayContaining(['granted', 'released', 'reserved']))
  },
)

test('the statement serves readers beside tombstones, expired readers and re-entries, and frees the lock', async () => {
  await using admin = await AdminClient.open({ openPool: () => POOLS.pg(server().url) })
  const name = 'ordinary'
  const read = (id: string, count = 1, leaseMs = 2 * HOUR_MS) =>
    ({ op: 'read.acquire', name, owner: id, writer: '', count, leaseMs }) as const
  const release = (id: string, tombstoneMs = 0) =>
    ({ op: 'read.release', name, owner: id, keepMs: 0, tombstoneMs }) as const
  const past = [read('expired', 1, 1), read('nested'), read('nested', 2), release('undone', 2 * HOUR_MS)]
  const state = past.reduce(
    (each, operation) => applyModel(each, operation, Date.now() - HOUR_MS).state,
    FREE,
  )
  await writeRow(admin.table, { id: rowIdOf(name), name, version: 1, ...encode(state) })
  const groups = [
    [read('a'), read('b')],
    [release('nested'), read('c')],
    ['a', 'b', 'c'].map((id) => release(id)),
    [read('d')],
  ]
  for (const group of groups) {
    const { requests } = await exchange(admin.table, name, group)
    expect(requests.filter(({ settled }) => !settled)).toEqual([])
  }
  const { row } = await admin.table.readRow(rowIdOf(name))
  expect(row?.doc).toMatch(
    /^\{"r":\[\["d",1\]\],"t":\[\["undone",\d+\]\],"h":\[\["d:rwlock_timeout:1",\d+\]\]\}$/,
  )
})

test('the engine matches the model on random histories of a busy read lock', async () => {
  treatRowsAsBusy()
  const harness = await DatabaseHarness.open(() => startPostgres({ fast: true }), POOLS.pg)
  onTestFinished(() => harness[Symbol.asyncDispose]())
  await expectAgreement(readWriteAndLockHistories, (history) => harness.send(history, READ_WRITE), {
    numRuns: IS_FULL_MATRIX ? 100 : 20,
  })
})
