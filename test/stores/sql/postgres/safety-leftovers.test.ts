import { expect, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.ts'
import { openSqlAdmin } from '../../../../safety/topologies/database.ts'

test('the safety harness lists the token counters and reservations that remain in the table', async () => {
  await using context = await openFixture(POSTGRES)
  const { holdfast, engine } = context.engine()
  await holdfast.fencedLock('released').using(() => undefined)
  const config = { id: 'waiter', waitedMs: 1_000, permits: 1, ttlMs: 60_000 }
  await engine.execute({ op: 'reservation.set', family: 'lock', name: 'free', ...config }, newDelivery())
  const admin = openSqlAdmin('postgres', context.server)
  context.defer(() => admin.close())

  const keys = (await admin.keys([])).map(({ key }) => key)

  expect(keys).toEqual(expect.arrayContaining(['redisson_lock_token:{released}', '{free}:reservation']))
})
