/** Runs the tests of a shared suite simulated on PostgreSQL, and on real time on MySQL and MariaDB. */
import { afterEach, beforeEach } from 'vitest'
import { startForSuite } from '../../contract/servers.ts'
import { currentProcess } from '../../sim/core/process.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { SimulatedPostgres, startPostgresForSimulation } from '../../sim/stores/postgres.ts'
import { type DatabaseFixture, type DatabaseProfile, openFixtureOn, POSTGRES } from './fixture.ts'

/**
 * Starts a server for the enclosing file or `describe` block, and calls `onOpen` with a new fixture before each test.
 * A test that needs PostgreSQL's own waits or timeouts has "on real time" in its name.
 */
export function openFixtureForEachTest(
  profile: DatabaseProfile,
  onOpen: (fixture: DatabaseFixture) => unknown,
): void {
  const server = startForSuite(() =>
    profile === POSTGRES ? startPostgresForSimulation() : profile.start({ fast: true }),
  )
  if (profile === POSTGRES) simulateEachTest()
  let fixture: DatabaseFixture
  beforeEach(async () => {
    const simulation = currentProcess()?.simulation
    const simulated = simulation && new SimulatedPostgres(simulation, server().port)
    fixture = await openFixtureOn(profile, server())
    fixture.simulated = simulated
    await onOpen(fixture)
  })
  afterEach(() => fixture.close())
}
