/** What is done to the servers of an ensemble, and to their answers. */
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

/** The others elect another one, and it finds out when it goes on. */
const stopLeader = inShape('zookeeper', 'leader stopped (STOP, CONT)', async ({ ensemble }, scene) => {
  const leader = await ensemble.leader()
  leader.pause()
  await sleep(longSpan(scene))
  leader.resume()
})

/** It goes on to answer pings and reads for a while. */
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

/** All that begins a place has its id in it, and all that ends or confirms one. */
const lostAnswers: Fault = {
  name: 'places taken or left, but the link cut before the answer',
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.dropReply(/\/_c_/, scene.random.between(1, 3))
    await sleep(span(scene))
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

/** All of them. */
export const ZOOKEEPER_FAULTS = {
  killLeader,
  killFollower,
  killAll,
  stopLeader,
  cutOffFollower,
  lostAnswers,
} as const
