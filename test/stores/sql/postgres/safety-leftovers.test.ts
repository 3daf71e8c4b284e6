import { expect, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.js'
import { openScene, POSTGRES } from '../../../faults/databases/scene.js'
import { controlOf } from '../../../../safety/shape-database.js'

test('the safety run finds what is left in rows that nobody holds, including reservations', async () => {
  await using scene = await openScene(POSTGRES)
  const { holdfast, engine } = scene.engine()
  await holdfast.fencedLock('released').using(() => undefined)
  const terms = { id: 'waiter', waitedMs: 1_000, permits: 1, ttlMs: 60_000 }
  await engine.execute({ op: 'reservation.set', family: 'lock', name: 'free', ...terms }, newDelivery())
  const control = controlOf('postgres', scene.server)
  scene.atEnd(() => control.close())

  const keys = (await control.keys([])).map(({ key }) => key)

  expect(keys).toEqual(expect.arrayContaining(['redisson_lock_token:{released}', '{free}:reservation']))
})
