/** The patch for a busy semaphore or read lock on MySQL and MariaDB. */
import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import { FREE, withoutExpired, type KeyState } from '../../../src/engine/model/state.ts'
import { ManualClock } from '../../../src/index.ts'
import type { Row } from '../../../src/stores/sql/dialects/dialect.ts'
import { buildPatch } from '../../../src/stores/sql/dialects/mysql-patch.ts'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import { decode, encode } from '../../../src/stores/sql/rows/codec.ts'
import { applyRequestsInMemory, type RequestResult } from '../../../src/stores/sql/rows/decision.ts'
import { patchOf } from '../../../src/stores/sql/rows/patches.ts'
import { RowRequest } from '../../../src/stores/sql/rows/request.ts'
import { SendTracker } from '../../../src/stores/sql/rows/send-tracker.ts'
import { RowStatements } from '../../../src/stores/sql/rows/statements.ts'
import type { RowOperation } from '../../../src/stores/sql/rows/treatments.ts'
import { systemClock } from '../../../src/util/clock.ts'
import { startForSuite } from '../../contract/servers.ts'
import { POOLS } from '../../contract/sql-contracts.ts'
import { AdminClient } from '../../contract/sql-environment.ts'
import { BUSY_PROCESSES_TIMEOUT_MS, expectNoLostUpdate } from '../../faults/databases/busy-processes.ts'
import { treatRowsAsBusy } from '../../faults/databases/busy-semaphore-races.ts'
import { openFixture, type DatabaseProfile } from '../../faults/databases/fixture.ts'
import { writeRow } from '../../support/databases/write-row.ts'
import { mostly } from './postgres/exchange-alone.ts'

const NAME = 'patched'
const NOW_MS = 1_800_000_000_000
/** States are built 10 s earlier, so the shortest lease has expired. */
const PAST_MS = NOW_MS - 10_000
const leaseMs = mostly(fc.constantFrom(20_000, 30_000), 5_000, 600_000)
/** The first id is a prefix of the second. */
const owner = fc.constantFrom('c:1', 'c:10', 'c:2', 'c:3', 'c:4')
const leaving = {
  owner,
  keepMs: mostly(fc.constant(0), 20_000),
  tombstoneMs: mostly(fc.constant(0), 5_000, 60_000),
}

function step(op: string, fields: Record<string, fc.Arbitrary<unknown>>, weight = 1) {
  const arbitrary = fc.record(fields).map((values) => ({ op, name: NAME, ...values }) as RowOperation)
  return { weight, arbitrary }
}

const STEPS = {
  'read lock': fc.oneof(
    step('read.acquire', { owner, leaseMs, writer: fc.constant(''), count: mostly(fc.constant(1), 2) }, 8),
    step('read.release', leaving, 6),
    step('read.renew', { ttlMs: leaseMs, holds: owner.map((each) => [{ name: NAME, owner: each }]) }),
    step('write.acquire', { owner, leaseMs, count: fc.constant(1) }),
  ),
  semaphore: fc.oneof(
    step('permits.acquire', { owner: mostly(owner, 'a,b'), leaseMs, total: mostly(fc.constant(3), 2, 4) }, 8),
    step('permits.release', { ...leaving, owner: mostly(owner, 'a,b'), keepMs: fc.constant(0) }, 6),
    step('permits.set', { permits: fc.constantFrom(1, 4), follows: fc.boolean(), request: fc.constant('r') }),
  ),
}
const KEY = { name: NAME, id: rowIdOf(NAME), isReservation: false }

/** Runs the model on a row, as a process does that has read it. */
function decide(row: Row, operations: readonly RowOperation[], nowMs: number) {
  const requests = operations.map(
    (each) => new RowRequest(each, new SendTracker(newDelivery(), new ManualClock())),
  )
  const snapshot = { nowMs, rows: new Map([[KEY.id, row]]) }
  const decision = applyRequestsInMemory([KEY], requests, { ...snapshot, processes: undefined })
  return { decision, snapshot, after: decision.outcomes[0]?.after ?? FREE }
}

function rowAfter(row: Row & { goneMs: number }, steps: readonly RowOperation[], nowMs: number) {
  const { after } = decide(row, steps, nowMs)
  return steps.length === 0 ? row : { version: row.version + 1, ...encode(after) }
}

/** Leaves out the readers whose lease has expired, which a patch may keep in `r`, and the lock's expiry. */
function liveDoc(row: Row): string {
  const state = withoutExpired(decode(row), NOW_MS)
  const { value, holds } = state
  if (value?.kind !== 'read-write') return encode(state).doc
  const counts = new Map([...value.counts].filter(([id]) => holds?.has(`${id}:rwlock_timeout:1`)))
  const live: KeyState = { ...state, value: counts.size === 0 ? undefined : { ...value, counts } }
  return encode(live).doc
}

export function patchesSuite(profile: DatabaseProfile): void {
  const fixture = startForSuite(() => openFixture(profile))

  test.for(Object.entries(STEPS))(
    'a patch of a %s stores what the model would, whatever has happened since the read, or nothing',
    { timeout: 180_000 },
    async ([, steps]) => {
      await using admin = await AdminClient.open({ openPool: () => POOLS.mysql2(fixture().server.url) })
      const { table } = admin
      const seen = new Set<string>()
      const lists = (maxLength: number, minLength = 0) => fc.array(steps, { minLength, maxLength })
      const property = fc.property(lists(6), lists(2, 1), lists(2), async (past, own, others) => {
        const read = rowAfter({ version: 1, ...encode(FREE) }, past, PAST_MS)
        const { decision, snapshot } = decide(read, own, NOW_MS)
        const patch = patchOf(decision, snapshot)
        fc.pre(patch !== undefined)
        const found = rowAfter(read, others, NOW_MS)
        await fixture().query(`DELETE FROM holdfast_locks ${fixture().where(NAME)}`)
        await writeRow(table, { id: KEY.id, name: NAME, ...found })
        const isWritten = await table.run((dialect) => buildPatch(dialect.table, patch))
        const stored = (await table.readRow(KEY.id)).row as Row
        seen.add(
          `${isWritten ? 'written' : 'refused'} ${found.doc === read.doc ? 'as read' : 'after others'}`,
        )
        if (!isWritten) {
          expect(stored).toEqual({
            version: found.version,
            untilMs: found.untilMs,
            doc: found.doc,
          })
          return
        }

        // The requests of a group are concurrent, and a patch counts its releases first.
        const rankOf = ({ request }: RequestResult) => Number(request.operation.op.endsWith('.acquire'))
        const writes = decision.results
          .filter((result) => result.writes)
          .sort((a, b) => rankOf(a) - rankOf(b))
        const again = decide(
          found,
          writes.map(({ request }) => request.operation),
          NOW_MS,
        )
        const expected = { version: patch.version, ...encode(again.after) }
        expect(again.decision.results.map(({ reply }) => reply)).toMatchObject(
          writes.map(({ reply }) => ({ outcome: Reflect.get(reply, 'outcome') as string })),
        )
        expect([stored.version, liveDoc(stored)]).toEqual([patch.version, liveDoc(expected)])
        expect(decode(stored).expiresAtMs).toBe(decode(expected).expiresAtMs)
        // The latest release goes by the column alone.
        expect(stored.untilMs).toBeLessThanOrEqual(
          stored.doc === '' ? 0 : Math.max(expected.untilMs, NOW_MS + 30_000),
        )
        const goneMs = await fixture().queryNumber(
          `SELECT gone_ms FROM holdfast_locks ${fixture().where(NAME)}`,
        )
        if (stored.doc === '') expect(goneMs).toBe(NOW_MS)
        else expect(goneMs).toBeGreaterThanOrEqual(Math.max(expected.goneMs, stored.untilMs))
      })
      await fc.assert(property, { numRuns: 600 })
      expect([...seen].sort()).toEqual(['refused after others', 'written after others', 'written as read'])
    },
  )

  test('a patch releases no long read lease, because the lock could keep its expiry', () => {
    const patchForRelease = (ms: number) => {
      const take = { op: 'read.acquire', name: NAME, owner: 'a', writer: '', count: 1, leaseMs: ms } as const
      const release = { op: 'read.release', name: NAME, owner: 'a', keepMs: 0, tombstoneMs: 0 } as const
      const row = rowAfter({ version: 1, ...encode(FREE) }, [take], NOW_MS)
      const { decision, snapshot } = decide(row, [release], NOW_MS)
      return patchOf(decision, snapshot)
    }
    expect(patchForRelease(30_000)).toBeDefined()
    expect(patchForRelease(30_001)).toBeUndefined()
  })

  test('a patch answers no refusal, because others may have made room since the read', async () => {
    const [{ engine }, other] = [fixture().engine(), fixture().engine().engine]
    const name = 'room'
    const take = (id: string) =>
      ({ op: 'permits.acquire', name, owner: id, total: 2, leaseMs: 60_000 }) as const
    await other.execute(take('leaves'), newDelivery())
    treatRowsAsBusy()
    const patch = vi.spyOn(RowStatements.prototype, 'patch')
    onTestFinished(() => patch.mockRestore())
    patch.mockImplementationOnce(async function (this: RowStatements, ...args) {
      await other.execute(
        { op: 'permits.release', name, owner: 'leaves', keepMs: 0, tombstoneMs: 0 },
        newDelivery(),
      )
      return this.patch(...args)
    })
    // The query runs alone, so that the others form one group behind it.
    const operations = [{ op: 'permits.count', name } as const, take('a'), take('b')]
    const replies = await Promise.all(operations.map((operation) => engine.execute(operation, newDelivery())))
    expect(replies.slice(1)).toMatchObject([{ outcome: 'granted' }, { outcome: 'granted' }])
  })

  test('a patch leaves a reserved permit, although others have taken the spare one since the read', async () => {
    const [{ engine }, other] = [fixture().engine(), fixture().engine().engine]
    const name = 'reserved'
    const take = (id: string) =>
      ({ op: 'permits.acquire', name, owner: id, total: 3, leaseMs: 600_000, waitedMs: 0 }) as const
    await other.execute(take('holder'), newDelivery())
    const reservation = { id: 'waiter', waitedMs: 3_600_000, permits: 1, ttlMs: 600_000 }
    await other.execute({ op: 'reservation.set', family: 'semaphore', name, ...reservation }, newDelivery())
    treatRowsAsBusy()
    const patch = vi.spyOn(RowStatements.prototype, 'patch')
    onTestFinished(() => patch.mockRestore())
    patch.mockImplementationOnce(async function (this: RowStatements, ...args) {
      await other.execute(take('rival'), newDelivery())
      return this.patch(...args)
    })
    expect(await engine.execute(take('late'), newDelivery())).toMatchObject({ outcome: 'reserved' })
  })

  test('a release soon after a patch needs no read, and still tells if its lease was taken away', async () => {
    const [{ engine }, other] = [fixture().engine(), fixture().engine().engine]
    const name = 'presumed'
    const read = (id: string) =>
      ({ op: 'read.acquire', name, owner: id, writer: '', count: 1, leaseMs: 30_000 }) as const
    const release = (id: string) =>
      engine.execute({ op: 'read.release', name, owner: id, keepMs: 0, tombstoneMs: 0 }, newDelivery())
    await other.execute(read('stays'), newDelivery())
    treatRowsAsBusy()
    // The presumed row does not age, however slow the machine is.
    const now = vi.spyOn(systemClock, 'now').mockReturnValue(systemClock.now())
    const reads = vi.spyOn(RowStatements.prototype, 'read')
    onTestFinished(() => [now, reads].forEach((spy) => spy.mockRestore()))
    for (const id of ['a', 'b']) await engine.execute(read(id), newDelivery())
    await other.execute({ op: 'read.force', name, owners: ['b'] }, newDelivery())
    reads.mockClear()
    expect(await release('a')).toEqual({ outcome: 'released' })
    expect(reads).not.toHaveBeenCalled()
    expect(await release('b')).toMatchObject({ outcome: 'taken' })
    await other.execute(read('late'), newDelivery())
    await engine.execute(read('c'), newDelivery())
    await other.execute(read('unseen'), newDelivery())
    expect(await release('unseen')).toEqual({ outcome: 'released' })
  })

  test('the release of a long lease after a patch sends no write that must fail', async () => {
    const { engine } = fixture().engine()
    const name = 'long'
    const read = (id: string) =>
      ({ op: 'read.acquire', name, owner: id, writer: '', count: 1, leaseMs: 600_000 }) as const
    await engine.execute(read('stays'), newDelivery())
    treatRowsAsBusy()
    await engine.execute(read('leaves'), newDelivery())
    const writes = vi.spyOn(RowStatements.prototype, 'write')
    onTestFinished(() => writes.mockRestore())
    await engine.execute(
      { op: 'read.release', name, owner: 'leaves', keepMs: 0, tombstoneMs: 0 },
      newDelivery(),
    )
    expect(writes).toHaveBeenCalledTimes(1)
  })

  test(
    'concurrent processes lose no update of a busy read lock or semaphore',
    () => expectNoLostUpdate(fixture()),
    BUSY_PROCESSES_TIMEOUT_MS,
  )
}
