/** Runs the contract suites on Redis: the planned combinations of object, client and topology, or all of them. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX, IS_MATRIX_RUN } from '../support/matrix.ts'
import { startMasters } from '../support/masters.ts'
import type { Run } from './bindings.ts'
import { CLIENTS, type ClientKind } from './clients.ts'
import { Harness } from './harness.ts'
import { canBeSimulated, CLIENT_NAMES, depthOf, OBJECT_NAMES, PLAN, REACH, runOf } from './plan.ts'
import type { ClientName, ObjectName, TopologyName } from './plan.ts'
import { redLockRedisEnvironment } from './red-lock-environment.ts'
import { redLockFiveServersSuite } from './red-lock-five-servers.suite.ts'
import { redLockSuite } from './red-lock.suite.ts'
import { redisEnvironment } from './redis-environment.ts'
import { simulateRedis, startForSuite } from './servers.ts'
import { redLockSmokeTest, smokeTest } from './smoke.suite.ts'
import { SUITES } from './suites.ts'
import { restrictedWithoutTls, TOPOLOGIES, type Deployment } from './topologies.ts'

/** Returns a harness for the enclosing `describe` block, which is simulated if the client allows it. */
export function redisHarness(
  client: ClientKind,
  topology: TopologyName,
  deployment: () => Deployment,
): Harness {
  const open = () => Promise.resolve(redisEnvironment(client, deployment()))
  const cluster = topology === 'cluster'
  if (!canBeSimulated(client.name)) return new Harness(open, { time: 'real', timedTests: false, cluster })
  simulateRedis(deployment)
  return new Harness(open, { time: 'simulated', cluster })
}

/** Declares the planned tests on one topology, and in the full run a smoke test of each client on real time. */
export function declareRedisContracts(
  topology: TopologyName,
  runs: readonly Run[],
  clients: Readonly<Record<string, ClientKind>> = CLIENTS,
): void {
  const deployment = startForSuite(TOPOLOGIES[topology])
  const withoutTls = topology === 'secure' ? startForSuite(restrictedWithoutTls) : deployment
  for (const [title, client] of Object.entries(clients)) {
    if (!REACH[client.name].some((supported) => supported === topology)) continue
    const objects = runs.flatMap((run) => plannedObjects(client.name, topology, run))
    if (runs.includes('full') || objects.length > 0)
      smokeTest(`${topology} topology with ${title}`, () => client.open(deployment().entry))
    if (objects.length === 0) continue
    describe(`${topology} topology with ${title}`, () => {
      const harness = redisHarness(client, topology, canBeSimulated(client.name) ? withoutTls : deployment)
      for (const object of objects)
        SUITES[object](harness, IS_FULL_MATRIX ? 'complete' : depthOf(object, client.name))
    })
  }
}

function plannedObjects(client: ClientName, topology: TopologyName, run: Run): readonly ObjectName[] {
  return OBJECT_NAMES.filter((object) => {
    const isPlanned = PLAN[object][CLIENT_NAMES.indexOf(client)] === topology
    const plannedRun = runOf(object, client)
    if (isPlanned && plannedRun !== undefined) return run === plannedRun
    return run === 'full' && (IS_FULL_MATRIX || (isPlanned && IS_MATRIX_RUN))
  })
}

/** Declares the tests of the red lock on independent servers. */
export function declareRedLockContracts(run: Run): void {
  const masters = startForSuite(() => startMasters({ count: 5 }))
  const servers = (count: number) => masters().servers.slice(0, count)
  for (const client of Object.values(CLIENTS)) {
    if (run === 'full')
      redLockSmokeTest(`independent servers with ${client.name}`, () =>
        Promise.all(servers(3).map(({ port }) => client.open({ kind: 'server', port }))),
      )
    const isSampled = client.name === 'ioredis 6'
    const isPlanned = IS_MATRIX_RUN ? canBeSimulated(client.name) : client.name === 'node-redis 6'
    if (run === 'integration' ? !isSampled : isSampled || !isPlanned) continue
    describe(`independent servers with ${client.name}`, () => {
      simulateRedis(() => ({ primaries: servers(5) }))
      redLockSuite(() => redLockRedisEnvironment(client, servers(3)))
      // These tests count votes, which does not depend on the client.
      if (isSampled || IS_MATRIX_RUN)
        redLockFiveServersSuite(() => redLockRedisEnvironment(client, servers(5)))
    })
  }
}
