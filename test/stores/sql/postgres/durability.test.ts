import { expect, test } from 'vitest'
import { POSTGRES, openScene } from '../../../faults/databases/fixture.js'
import { eventually } from '../../../support/eventually.js'

test('a grant waits until it is surely kept, and a release only if much of its lease is left', async () => {
  await using scene = await openScene(POSTGRES, {})
  const lease = await scene.holdfast().lock('held').acquire()
  const long = await scene.holdfast({ commandTimeout: 1_000 }).lock('long').acquire({ leaseTime: 86_400_000 })
  const others = scene.holdfast({ commandTimeout: 1_000, unavailableAfter: 0 })
  // From then on a commit waits for a replica that is not there.
  await scene.query("ALTER SYSTEM SET synchronous_standby_names = 'nobody'")
  await scene.query('SELECT pg_reload_conf()')
  let name = 0
  const refused = () =>
    others
      .lock(`other ${String(++name)}`)
      .acquire()
      .then(
        () => false,
        (error: unknown) => error,
      )
  await eventually(async () => (await refused()) !== false, 'the server has read its settings')
  expect(await refused()).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  expect(await lease.release()).toBe('released')
  expect(await long.release()).toBe('unknown')
  await scene.query('ALTER SYSTEM RESET synchronous_standby_names')
  await scene.query('SELECT pg_reload_conf()')
})
