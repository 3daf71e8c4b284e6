import { expect, test } from 'vitest'
import { MARIADB, openFixture } from '../../../faults/databases/fixture.ts'

test('with a statement-based binary log, each new name that two processes ask for is granted once', async () => {
  const settings = { log_bin: 'binlog', binlog_format: 'STATEMENT' }
  await using fixture = await openFixture(MARIADB, { fast: true, settings })
  const processes = [
    fixture.holdfast({ commandTimeout: 30_000 }),
    fixture.holdfast({ commandTimeout: 30_000 }),
  ]
  const grantCounts = Array.from({ length: 100 }, async (_, i) => {
    const leases = await Promise.all(processes.map((holdfast) => holdfast.lock(`order ${i}`).tryAcquire()))
    return leases.filter((lease) => lease !== null).length
  })
  expect(new Set(await Promise.all(grantCounts))).toEqual(new Set([1]))
})
