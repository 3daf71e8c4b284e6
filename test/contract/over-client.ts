/** The contracts over one client: where the plan says, or everywhere. */
import { describe } from 'vitest'
import { CLIENTS, type ClientKind } from './clients.js'
import { CLIENT_NAMES, OBJECT_NAMES, PLAN, REACH, RED_SAMPLE, SAMPLE } from './plan.js'
import type { ClientName, ObjectName, TopologyName } from './plan.js'
import { redFiveSuite } from './red-five.suite.js'
import { redLockSuite } from './red-lock.suite.js'
import { redServers } from './red-world.js'
import { redisWorld } from './redis-world.js'
import { SUITES } from './suites.js'
import { TOPOLOGIES } from './topologies.js'
import { Stage, type World } from './world.js'

/** With HOLDFAST_MATRIX=full every object is tried on every topology that the client reaches. */
const isFull = process.env['HOLDFAST_MATRIX'] === 'full'

/** Which of them a file has: the sample of the quick run, or all others. */
export type Share = 'sample' | 'rest'

/** Declares the tests. */
export function overClient(name: ClientName, share: Share): void {
  overKind(CLIENTS[name], share)
}

/** Declares the tests that the plan has for the name of this kind of client. */
export function overKind(client: ClientKind, share: Share): void {
  const { name } = client
  for (const topology of REACH[name]) {
    const planned = isFull ? OBJECT_NAMES : plannedFor(name, topology)
    const objects = planned.filter((object) => isSampled(object, name, topology) === (share === 'sample'))
    if (objects.length === 0) continue
    describe(`${topology}, over ${name}`, () => {
      const open = (): Promise<World> => redisWorld(client, TOPOLOGIES[topology])
      const stage = new Stage(open, { realTime: true, cluster: topology === 'cluster' })
      for (const object of objects) SUITES[object](stage)
    })
  }
  if ((name === RED_SAMPLE) !== (share === 'sample')) return
  describe(`independent servers, over ${name}`, () => {
    redLockSuite(() => redServers(client, 3))
    redFiveSuite(() => redServers(client, 5))
  })
}

function isSampled(object: ObjectName, name: ClientName, topology: TopologyName): boolean {
  return SAMPLE[object] === name && plannedFor(name, topology).includes(object)
}

function plannedFor(name: ClientName, topology: TopologyName): readonly ObjectName[] {
  const column = CLIENT_NAMES.indexOf(name)
  return OBJECT_NAMES.filter((object) => PLAN[object][column] === topology)
}
