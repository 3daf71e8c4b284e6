/** Faults for the servers of a ZooKeeper ensemble and their replies. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { DatabaseServer } from '../test/support/databases/server.js'
import type { Ensemble } from '../test/support/zookeeper/ensemble.js'
import { inShape, longSpan, span, type Fault, type Scene } from './scene.js'

const killLeader = inShape(
  'zookeeper',
  'leader killed, restarted later',
  async ({ ensemble }, { random }) => {
    await killFor(await ensemble.leader(), random.between(0, 1_500))
  },
)

const killFollower = inShape('zookeeper', 'follower killed, restarted later', async ({ ensemble }, scene) => {
  await killFor(await followerOf(ensemble, scene), scene.random.between(0, 1_500))
})

async function killFor(server: DatabaseServer, ms: number): Promise<void> {
  await server.kill()
  await sleep(ms)
  await server.start()
}

const killAll = inShape(
  'zookeeper',
  'all servers killed, restarted with their data',
  async ({ ensemble }) => {
    await Promise.all(ensemble.servers.map((server) => server.kill()))
    await Promise.all(ensemble.servers.map((server) => server.start()))
  },
)

/** The followers elect a new leader, and the old leader finds out when it resumes. */
const stopLeader = inShape('zookeeper', 'leader stopped (STOP, CONT)', async ({ ensemble }, scene) => {
  const leader = await ensemble.leader()
  leader.pause()
  await sleep(longSpan(scene))
  leader.resume()
})

/** The isolated follower keeps answering pings and reads for a while. */
const cutOffFollower = inShape(
  'zookeeper',
  'follower cut off from the leader',
  async ({ ensemble }, scene) => {
    const follower = await followerOf(ensemble, scene)
    await ensemble.cutOff(follower)
    await sleep(longSpan(scene))
    ensemble.rejoin(follower)
  },
)

async function followerOf(ensemble: Ensemble, { random }: Scene): Promise<DatabaseServer> {
  const leader = await ensemble.leader()
  return random.pick(ensemble.servers.filter((server) => server !== leader))
}

/**
 * Drops the replies to requests that create, delete or confirm a queue node. All of them contain the node's
 * `_c_` prefix.
 */
const lostAnswers: Fault = {
  name: 'queue node created or deleted, connection cut before the reply',
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.dropReply(/\/_c_/, scene.random.between(1, 3))
    await sleep(span(scene))
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

/** The faults that are specific to ZooKeeper. */
export const ZOOKEEPER_FAULTS = {
  killLeader,
  killFollower,
  killAll,
  stopLeader,
  cutOffFollower,
  lostAnswers,
} as const
