import { expect, test } from 'vitest'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.ts'
import { eventually } from '../../../support/eventually.ts'

test('a busy process reconnects when the database address starts pointing to a new primary', async () => {
  await using old = await openFixture(POSTGRES)
  await using promoted = await openFixture(POSTGRES)
  const { cable, url } = await old.cable()
  const lock = old.holdfast({}, url, { maxLifetimeSeconds: 1 }).lock('stock')
  await promoted.holdfast().lock('stock').acquire()
  // Not `tryUsing()`, which rightly throws if the old primary grants the lock and the new one gets the release.
  const isGranted = async () => {
    const lease = await lock.tryAcquire()
    await lease?.release()
    return lease !== null
  }

  expect(await isGranted()).toBe(true)
  cable.retarget(promoted.server.port)
  await eventually(async () => !(await isGranted()), 'the holder on the new primary excludes the process')
})
