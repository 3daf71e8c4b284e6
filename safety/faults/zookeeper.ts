/** Faults that disrupt the servers of a ZooKeeper ensemble, or drop the replies that they send to workers. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { DatabaseServer } from '../../test/support/databases/server.ts'
import type { Ensemble } from '../../test/support/zookeeper/ensemble.ts'
import {
  topologyFault,
  longFaultDurationMs,
  faultDurationMs,
  type Fault,
  type FaultContext,
} from './fault.ts'

const killLeader = topologyFault(
  'zookeeper',
  'leader killed, restarted later',
  async ({ ensemble }, { random }) => {
    await killAndRestart(await ensemble.leader(), random.between(0, 1_500))
  },
)

const killFollower = topologyFault(
  'zookeeper',
  'follower killed, restarted later',
  async ({ ensemble }, context) => {
    await killAndRestart(await pickFollower(ensemble, context), context.random.between(0, 1_500))
  },
)

async function killAndRestart(server: DatabaseServer, downtimeMs: number): Promise<void> {
  await server.kill()
  await sleep(downtimeMs)
  await server.start()
}

const killAll = topologyFault(
  'zookeeper',
  'all servers killed, restarted with their data',
  async ({ ensemble }) => {
    await Promise.all(ensemble.servers.map((server) => server.kill()))
    await Promise.all(ensemble.servers.map((server) => server.start()))
  },
)

/** Suspends the leader. The followers elect a new one, which the old leader discovers when it resumes. */
const stopLeader = topologyFault(
  'zookeeper',
  'leader stopped (STOP, CONT)',
  async ({ ensemble }, context) => {
    const leader = await ensemble.leader()
    leader.pause()
    await sleep(longFaultDurationMs(context))
    leader.resume()
  },
)

/** Disconnects a follower from the leader. The follower keeps answering pings and reads for a while. */
const cutOffFollower = topologyFault(
  'zookeeper',
  'follower cut off from the leader',
  async ({ ensemble }, context) => {
    const follower = await pickFollower(ensemble, context)
    await ensemble.cutOff(follower)
    await sleep(longFaultDurationMs(context))
    ensemble.rejoin(follower)
  },
)

async function pickFollower(ensemble: Ensemble, { random }: FaultContext): Promise<DatabaseServer> {
  const leader = await ensemble.leader()
  return random.pick(ensemble.servers.filter((server) => server !== leader))
}

/**
 * Drops the replies to requests that create, delete or check a queue node. These requests are recognised by
 * `_c_`, the prefix of every queue node's name.
 */
const lostWriteReplies: Fault = {
  name: 'queue node created or deleted, connection cut before the reply',
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers) network.dropReply(/\/_c_/, context.random.between(1, 3))
    await sleep(faultDurationMs(context))
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

/** The faults that are specific to ZooKeeper. */
export const ZOOKEEPER_FAULTS = {
  killLeader,
  killFollower,
  killAll,
  stopLeader,
  cutOffFollower,
  lostWriteReplies,
} as const
