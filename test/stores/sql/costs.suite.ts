/** Checks the statement counts that docs/databases.md gives for each type of lock. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.js'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.js'
import { PreparedBackend } from '../../../src/engine/backend.js'
import { createSqlBackend } from '../../../src/stores/sql/backend.js'
import { type DatabaseProfile, openFixture, type DatabaseFixture } from '../../faults/databases/fixture.js'

const noop = () => undefined

type LockCycle = (holdfast: Holdfast) => Promise<unknown>

/** The expected number of statements for one acquire and release of each type of lock. */
const CYCLES: Readonly<Record<string, readonly [number, LockCycle]>> = {
  lock: [2, (holdfast) => holdfast.lock('a').using(noop)],
  mutex: [2, (holdfast) => holdfast.mutex('b').using(noop)],
  fairLock: [2, (holdfast) => holdfast.fairLock('c').using(noop)],
  'write lock': [2, (holdfast) => holdfast.readWriteLock('d').write.using(noop)],
  fencedLock: [3, (holdfast) => holdfast.fencedLock('e').using(noop)],
  'read lock': [4, (holdfast) => holdfast.readWriteLock('f').read.using(noop)],
  permit: [4, (holdfast) => holdfast.permitSemaphore('g', { permits: 2 }).using(noop)],
}

/** `multiLockStatements` is the expected count for a multi-lock of two locks. */
export function costsOn(
  brand: DatabaseProfile,
  { multiLockStatements }: { readonly multiLockStatements: number },
): void {
  let fixture: DatabaseFixture
  beforeAll(async () => {
    fixture = await openFixture(brand)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  const multiLockCycle: LockCycle = (holdfast) =>
    holdfast.multiLock([holdfast.lock('h'), holdfast.lock('i')]).using(noop)
  const uses = Object.entries({
    ...CYCLES,
    'multi-lock of two': [multiLockStatements, multiLockCycle] as const,
  })

  test.each(uses)(
    '%s: an acquire and release send the documented number of statements',
    async (_name, [count, use]) => {
      let sent = 0
      const driver = countingDriver(fixture.openPool().pool, () => {
        sent += 1
      })
      const holdfast = fixture.holdfastOn(
        new PreparedBackend((settings) => createSqlBackend(driver, settings, true)),
      )
      // The first cycle creates the row. One of the later cycles may coincide with a sweep of old rows.
      await use(holdfast)
      const counts: number[] = []
      while (counts.length < 3) {
        sent = 0
        await use(holdfast)
        counts.push(sent)
      }
      expect(Math.min(...counts)).toBe(count)
    },
  )

  test('the renewals of 30 readers of one lock are batched, so they need fewer statements than renewing each reader separately', async () => {
    let sent = 0
    const driver = countingDriver(fixture.openPool().pool, () => {
      sent += 1
    })
    const backend = new PreparedBackend((settings) => createSqlBackend(driver, settings, true))
    const holdfast = fixture.holdfastOn(backend, { lockWatchdogTimeout: 6_000 })
    const { read } = holdfast.readWriteLock('many')
    const leases = await Promise.all(Array.from({ length: 30 }, () => read.acquire()))
    sent = 0
    await sleep(5_000)
    expect(sent).toBeGreaterThan(1)
    // Allows for two renewal rounds, which may be split, plus connection and table maintenance.
    expect(sent).toBeLessThan(60)
    expect(leases.every(({ held }) => held)).toBe(true)
    await Promise.all(leases.map((lease) => lease.release()))
  })
}

function countingDriver(pool: object, onSend: () => void): SqlDriver {
  const driver = sqlDriverOf(pool)
  if (driver === undefined) throw new Error('The pool is not from a supported SQL library')
  return {
    ...driver,
    connect: async (limitMs) => {
      const connection = await driver.connect(limitMs)
      const run = connection.run.bind(connection)
      connection.run = (...statement) => {
        onSend()
        return run(...statement)
      }
      return connection
    },
  }
}
