/** How many statements objects need, as docs/databases.md says it. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.js'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.js'
import { PreparedBackend } from '../../../src/engine/backend.js'
import { createSqlBackend } from '../../../src/stores/sql/backend.js'
import { type Brand, openScene, type Scene } from '../../faults/databases/fixture.js'

const noop = () => undefined

type LockCycle = (holdfast: Holdfast) => Promise<unknown>

/** What is taken and given back, and by how many statements. */
const CYCLES: Readonly<Record<string, readonly [number, LockCycle]>> = {
  lock: [2, (holdfast) => holdfast.lock('a').using(noop)],
  mutex: [2, (holdfast) => holdfast.mutex('b').using(noop)],
  fairLock: [2, (holdfast) => holdfast.fairLock('c').using(noop)],
  'write lock': [2, (holdfast) => holdfast.readWriteLock('d').write.using(noop)],
  fencedLock: [3, (holdfast) => holdfast.fencedLock('e').using(noop)],
  'read lock': [4, (holdfast) => holdfast.readWriteLock('f').read.using(noop)],
  permit: [4, (holdfast) => holdfast.permitSemaphore('g', { permits: 2 }).using(noop)],
}

/** `together`: how many two locks as one need. */
export function costsOn(
  brand: Brand,
  { multiLockStatements }: { readonly multiLockStatements: number },
): void {
  let fixture: Scene
  beforeAll(async () => {
    fixture = await openScene(brand)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  const multiLockCycle: LockCycle = (holdfast) =>
    holdfast.multiLock([holdfast.lock('h'), holdfast.lock('i')]).using(noop)
  const uses = Object.entries({
    ...CYCLES,
    'two locks as one': [multiLockStatements, multiLockCycle] as const,
  })

  test.each(uses)('%s: as many statements as the page says', async (_name, [count, use]) => {
    let sent = 0
    const driver = countingDriver(fixture.openPool().pool, () => {
      sent += 1
    })
    const holdfast = fixture.holdfastOn(
      new PreparedBackend((settings) => createSqlBackend(driver, settings, true)),
    )
    // The first time makes the row. Of the others one may meet the removal of old rows.
    await use(holdfast)
    const counts: number[] = []
    while (counts.length < 3) {
      sent = 0
      await use(holdfast)
      counts.push(sent)
    }
    expect(Math.min(...counts)).toBe(count)
  })

  test('many readers of one lock are renewed by one write', async () => {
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
    // Two renewals, which need not all go out together, and what keeps the connections and the table.
    expect(sent).toBeLessThan(60)
    expect(leases.every(({ held }) => held)).toBe(true)
    await Promise.all(leases.map((lease) => lease.release()))
  })
}

function countingDriver(pool: object, onSend: () => void): SqlDriver {
  const driver = sqlDriverOf(pool)
  if (driver === undefined) throw new Error('no pool')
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
