/** Faults for the independent servers of a red lock. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../../test/support/server.ts'
import { removalContextForRedLockServer, restartWithoutData } from './key-removal.ts'
import { pauseClients } from './client-pause.ts'
import type { WorkerNetwork } from '../runner/worker-network.ts'
import { restartWithData } from './clean-restart.ts'
import {
  topologyFault,
  longFaultDurationMs,
  faultDurationMs,
  type Fault,
  type FaultContext,
} from './fault.ts'

/**
 * These two faults suspend some of the five servers. With two suspended, a majority still works. With three
 * suspended, no grant is possible and holders lose their leases at the deadline.
 */
const stopTwoServers = stopServersFault(2, 'two of five servers stopped (STOP, CONT)')
const stopThreeServers = stopServersFault(3, 'three of five servers stopped (STOP, CONT)')

const restartTwoServers = topologyFault(
  'masters',
  'two of five servers killed, restarted with their data',
  async ({ servers }, context) => {
    const killedServers = pickServers(servers, 2, context)
    await Promise.all(killedServers.map((server) => server.kill()))
    await sleep(faultDurationMs(context))
    await Promise.all(killedServers.map((server) => server.start()))
  },
)

/** A rolling restart, during which a majority is always available. */
const rollingRestart = topologyFault(
  'masters',
  'rolling restart of all servers, with their data',
  async ({ servers }, { random }) => {
    for (const server of servers) {
      await restartWithData(server)
      await sleep(random.between(0, 300))
    }
  },
)

/**
 * Restarts one server without its data. If a holder needed this server for its majority, a second caller can
 * then get the lock. In production, the remedy is to delay the restart by more than the longest lease.
 */
const restartEmpty = topologyFault(
  'masters',
  'one of five servers restarted without its data',
  async ({ servers }, context) => {
    const server = context.random.pick(servers)
    const removalContext = removalContextForRedLockServer(context, server.port)
    await restartWithoutData(server, removalContext, context.random.between(0, 800))
  },
)

function stopServersFault(serverCount: number, name: string): Fault {
  return topologyFault('masters', name, async ({ servers }, context) => {
    const stoppedServers = pickServers(servers, serverCount, context)
    for (const server of stoppedServers) server.pause()
    await sleep(faultDurationMs(context))
    for (const server of stoppedServers) server.resume()
  })
}

function pickServers(
  servers: readonly RedisServer[],
  serverCount: number,
  { random }: FaultContext,
): readonly RedisServer[] {
  return random.shuffled(servers).slice(0, serverCount)
}

/** Cuts one worker off from two servers, so that it must acquire with the remaining three. */
const blackHoleTwoServers = partialNetworkFault(
  2,
  'connections of a worker to two of five servers black-holed',
  async (network, context) => {
    network.blackHole()
    await sleep(longFaultDurationMs(context))
    network.cutAll()
  },
)

/** Delays the replies of three servers, so that a grant may reach the worker after its keys have expired. */
const delayThreeServers = partialNetworkFault(
  3,
  'votes of three of five servers delayed',
  async (network, context) => {
    network.holdReplies()
    await sleep(faultDurationMs(context))
  },
)

function partialNetworkFault(
  serverCount: number,
  name: string,
  inject: (network: WorkerNetwork, context: FaultContext) => Promise<void>,
): Fault {
  return {
    name,
    on: 'worker',
    inject: async (context, { network }) => {
      const proxyIndexes = context.random
        .shuffled(network.ports.map((_, index) => index))
        .slice(0, serverCount)
      const affectedProxies = network.subset(proxyIndexes)
      await inject(affectedProxies, context)
      await affectedProxies.pass()
    },
  }
}

/** The faults that are specific to the `masters` topology. */
export const MASTERS_FAULTS = {
  blackHoleTwo: blackHoleTwoServers,
  lateThree: delayThreeServers,
  stopTwo: stopTwoServers,
  stopThree: stopThreeServers,
  restartTwo: restartTwoServers,
  restartEmpty,
  rollingRestart,
  pauseAll: pauseClients('masters', 'ALL'),
} as const
