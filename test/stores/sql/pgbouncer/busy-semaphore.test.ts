/** Keeps a semaphore busy on real connections while every other kind of write competes for its row. */
import { setTimeout as sleep } from 'node:timers/promises'
import postgres from 'postgres'
import { expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import type { Holdfast } from '../../../../src/index.ts'
import { RowStatements } from '../../../../src/stores/sql/rows/statements.ts'
import { LATEST_RELEASE } from '../../../../tools/test/release.mjs'
import { libraryOf } from '../../../compat/releases/libraries.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { eventually } from '../../../support/eventually.ts'

const NAME = 'busy'
const TOTAL = 5
const OPTIONS = { commandTimeout: 30_000, lockWatchdogTimeout: 120_000, longWait: 0 }
const release = await libraryOf(LATEST_RELEASE)

/** Callers that count the permits in use. */
class Traffic {
  inUse = 0
  peak = 0
  isRunning = true

  async use(holdfast: Holdfast, permits: number): Promise<void> {
    const lease = await holdfast.permitSemaphore(NAME).acquire(permits, { pollInterval: 50 })
    this.peak = Math.max(this.peak, (this.inUse += permits))
    await sleep(5)
    this.inUse -= permits
    expect(await lease.release()).toBe('released')
  }

  async repeat(holdfast: Holdfast): Promise<void> {
    while (this.isRunning) await this.use(holdfast, 1)
  }
}

/** Sends an acquire and its undo at once, on different connections. */
async function acquireAndUndo(one: Holdfast, other: Holdfast): Promise<void> {
  const permit = { name: NAME, owner: crypto.randomUUID() }
  await Promise.all([
    engineOf(one).execute(
      { op: 'permits.acquire', ...permit, total: TOTAL, leaseMs: 600_000 },
      newDelivery(),
    ),
    engineOf(other).execute(
      { op: 'permits.release', ...permit, keepMs: 0, tombstoneMs: 600_000 },
      newDelivery(),
    ),
  ])
}

test.for(['directly', 'through PgBouncer'])(
  'a busy semaphore keeps its limit and starves no other write, %s',
  async (route) => {
    // If commits were asynchronous by default, each pooled statement would run in a transaction.
    const fixture = await openFixture(POSTGRES, { settings: { fsync: 'off' } })
    onTestFinished(() => fixture[Symbol.asyncDispose]())
    const pooler = route === 'directly' ? undefined : await startPgbouncer({ server: fixture.server })
    fixture.defer(() => pooler?.stop())
    const { url } = pooler ?? fixture.server
    const exchanges = vi.spyOn(RowStatements.prototype, 'exchange')
    onTestFinished(() => exchanges.mockRestore())
    const open = () => fixture.holdfast(OPTIONS, url)
    const [busy, quiet, older] = [open(), open(), await release.connect(url, OPTIONS)]
    fixture.defer(() => older.close({ drain: 0 }))
    const transaction = await fixture.connection(url)
    const semaphore = quiet.permitSemaphore(NAME, { permits: TOTAL })
    const held = await semaphore.acquire()

    const traffic = new Traffic()
    const compete = async () => {
      await eventually(() => exchanges.mock.calls.length > 20, 'the semaphore is busy')
      for (let round = 1; round <= 3; round++) {
        await held.extend(round * 600_000)
        await acquireAndUndo(busy, quiet)
        for (const total of [TOTAL - 1, TOTAL]) await semaphore.set(total)
        await transaction.query('BEGIN')
        await held.confirm((text) => transaction.query(text))
        await transaction.query('COMMIT')
        await traffic.use(older, 1)
      }
      // This request needs a reservation.
      await traffic.use(quiet, TOTAL - 1)
    }
    const fleet = [busy, open(), open(), fixture.holdfastOn(postgres(url), OPTIONS)]
    await Promise.all([
      ...[...fleet, ...fleet].map((holdfast) => traffic.repeat(holdfast)),
      compete().finally(() => (traffic.isRunning = false)),
    ])

    expect(traffic.peak).toBe(TOTAL - 1)
    expect(await semaphore.remainingTime(String(held.ids[0]))).toBeGreaterThan(2 * 600_000)
    expect(await held.release()).toBe('released')
    expect([await semaphore.available(), await semaphore.total()]).toEqual([TOTAL, TOTAL])
  },
)
