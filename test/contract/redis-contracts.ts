/** Runs the contract suites on one Redis client, on the planned topologies or on all of them. */
import { describe } from 'vitest'
import { IS_FULL_MATRIX, IS_MATRIX_RUN } from '../support/matrix.js'
import { CLIENTS, type ClientKind } from './clients.js'
import {
  CLIENT_NAMES,
  depthOf,
  FULL_RUN,
  OBJECT_NAMES,
  PLAN,
  REACH,
  RED_FULL_RUN,
  RED_SAMPLE,
  SAMPLE,
} from './plan.js'
import type { ClientName, ObjectName, TopologyName } from './plan.js'
import { redLockFiveServersSuite } from './red-lock-five-servers.suite.js'
import { redLockSuite } from './red-lock.suite.js'
import { redLockRedisEnvironment } from './red-lock-environment.js'
import { redisEnvironment } from './redis-environment.js'
import { SUITES } from './suites.js'
import { TOPOLOGIES } from './topologies.js'
import { Harness, type Environment } from './harness.js'

/** Selects the tests of the quick run (`sample`) or the remaining ones (`rest`). */
export type Share = 'sample' | 'rest'

/** Declares the planned tests for the named client. */
export function declareRedisContracts(name: ClientName, share: Share): void {
  declareContractsFor(CLIENTS[name], share)
}

/** Declares the tests that the plan lists under `client.name`. */
export function declareContractsFor(client: ClientKind, share: Share): void {
  const { name } = client
  for (const topology of REACH[name]) {
    const planned = IS_FULL_MATRIX ? OBJECT_NAMES : plannedFor(name, topology)
    const objects = planned.filter((object) =>
      isSampled(object, name, topology)
        ? share === 'sample'
        : share === 'rest' && (IS_MATRIX_RUN || FULL_RUN[object].includes(name)),
    )
    if (objects.length === 0) continue
    describe(`${topology} topology with ${name}`, () => {
      const open = (): Promise<Environment> => redisEnvironment(client, TOPOLOGIES[topology])
      const harness = new Harness(open, { realTime: true, cluster: topology === 'cluster' })
      for (const object of objects)
        SUITES[object](harness, IS_MATRIX_RUN ? 'complete' : depthOf(object, name))
    })
  }
  if ((name === RED_SAMPLE) !== (share === 'sample')) return
  if (share === 'rest' && !IS_MATRIX_RUN && !RED_FULL_RUN.includes(name)) return
  describe(`independent servers with ${name}`, () => {
    redLockSuite(() => redLockRedisEnvironment(client, 3))
    // These tests count votes, which does not depend on the client.
    if (share === 'sample' || IS_MATRIX_RUN) redLockFiveServersSuite(() => redLockRedisEnvironment(client, 5))
  })
}

function isSampled(object: ObjectName, name: ClientName, topology: TopologyName): boolean {
  return SAMPLE[object] === name && plannedFor(name, topology).includes(object)
}

function plannedFor(name: ClientName, topology: TopologyName): readonly ObjectName[] {
  const column = CLIENT_NAMES.indexOf(name)
  return OBJECT_NAMES.filter((object) => PLAN[object][column] === topology)
}
