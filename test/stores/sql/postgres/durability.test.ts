import { expect, test } from 'vitest'
import { POSTGRES, openFixture } from '../../../faults/databases/fixture.js'
import { eventually } from '../../../support/eventually.js'

test('an acquire always waits for the synchronous standby, but a release waits only for a long lease', async () => {
  await using fixture = await openFixture(POSTGRES, {})
  const lease = await fixture.holdfast().lock('held').acquire()
  const long = await fixture
    .holdfast({ commandTimeout: 1_000 })
    .lock('long')
    .acquire({ leaseTime: 86_400_000 })
  const others = fixture.holdfast({ commandTimeout: 1_000, unavailableAfter: 0 })
  // After this, durable commits wait for a standby that does not exist.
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
  await eventually(async () => (await refused()) !== false, 'the server has reloaded its configuration')
  expect(await refused()).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  expect(await lease.release()).toBe('released')
  expect(await long.release()).toBe('unknown')
  await fixture.query('ALTER SYSTEM RESET synchronous_standby_names')
  await fixture.query('SELECT pg_reload_conf()')
})
