import { expect, test } from 'vitest'
import { POSTGRES, openScene } from '../../../faults/databases/fixture.js'
import { eventually } from '../../../support/eventually.js'

test('a grant waits until it is surely kept, and a release only if much of its lease is left', async () => {
  await using fixture = await openScene(POSTGRES, {})
  const lease = await fixture.holdfast().lock('held').acquire()
  const long = await fixture
    .holdfast({ commandTimeout: 1_000 })
    .lock('long')
    .acquire({ leaseTime: 86_400_000 })
  const others = fixture.holdfast({ commandTimeout: 1_000, unavailableAfter: 0 })
  // From then on a commit waits for a replica that is not there.
  await fixture.query("ALTER SYSTEM SET synchronous_standby_names = 'nobody'")
  await fixture.query('SELECT pg_reload_conf()')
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
  await fixture.query('ALTER SYSTEM RESET synchronous_standby_names')
  await fixture.query('SELECT pg_reload_conf()')
})
