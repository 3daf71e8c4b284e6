/**
 * Faults that several topologies share. They act on worker processes, on the workers' connections, or on the
 * servers through admin commands.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Request } from '../../test/support/proxy.ts'
import { UNLEASED_PREFIX } from '../workloads/unleased-permits.ts'
import { redisAdmins } from '../topologies/admin/redis.ts'
import { LATCH_PREFIX } from '../workloads/latches.ts'
import { REMOVAL_FAULT_NAMES } from '../checks/causes.ts'
import { longFaultDurationMs, faultDurationMs, type Fault, type FaultContext } from './fault.ts'
import { HIGH_LATENCY_FAULT_NAME } from '../checks/starvation.ts'

const stopWorker: Fault = {
  name: 'worker stopped (STOP, CONT)',
  on: 'worker',
  inject: async (context, victim) => {
    victim.stop()
    await sleep(longFaultDurationMs(context))
    victim.resume()
  },
}

const killWorker: Fault = {
  name: 'worker killed (kill -9)',
  on: 'worker',
  inject: async ({ random }, victim) => {
    await victim.kill()
    await sleep(random.between(0, 300))
    await victim.start()
  },
}

const blockWorker: Fault = {
  name: 'event loop of a worker blocked',
  on: 'worker',
  inject: async (context, victim) => {
    const blockMs = longFaultDurationMs(context)
    victim.send({ do: 'block', ms: blockMs })
    await sleep(blockMs)
  },
}

const cutConnections: Fault = {
  name: 'connections cut',
  on: 'all',
  inject: async ({ workers }) => {
    for (const { network } of workers) network.cutAll()
  },
}

const refuseConnections: Fault = {
  name: 'connections of a worker cut and refused',
  on: 'worker',
  inject: async (context, { network }) => {
    network.refuse()
    network.cutAll()
    await sleep(faultDurationMs(context))
    await network.pass()
  },
}

const blackHole: Fault = {
  name: 'connections of a worker black-holed, data lost',
  on: 'worker',
  inject: async (context, { network }) => {
    network.blackHole()
    await sleep(longFaultDurationMs(context))
    network.cutAll()
    await network.pass()
  },
}

const partition: Fault = {
  name: 'connections of a worker partitioned, data delayed',
  on: 'worker',
  inject: async (context, { network }) => {
    network.holdRequests()
    network.holdReplies()
    await sleep(longFaultDurationMs(context))
    await network.pass()
  },
}

/**
 * Reorders requests across a reconnect. It withholds requests, cuts the connections, and
 * delivers the withheld requests after the workers have sent newer ones on new connections.
 */
const lateRequests: Fault = {
  name: 'connections cut, their last requests delivered late',
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers) network.holdRequestsOnOpenConnections()
    await sleep(context.random.between(30, 200))
    for (const { network } of context.workers) network.cutClients()
    await sleep(longFaultDurationMs(context))
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

const withholdReplies: Fault = {
  name: 'replies to a worker withheld',
  on: 'worker',
  inject: async (context, { network }) => {
    network.holdReplies()
    await sleep(faultDurationMs(context))
    await network.pass()
  },
}

const withholdRepliesToAll: Fault = {
  name: 'replies to all workers withheld',
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers) network.holdReplies()
    await sleep(longFaultDurationMs(context))
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

const slowReplies: Fault = {
  name: 'slow replies to a worker',
  on: 'worker',
  inject: async (context, { network }) => {
    network.delayReplies(context.random.between(100, 700))
    await sleep(longFaultDurationMs(context))
    await network.pass()
  },
}

const slowRequests: Fault = {
  name: 'slow requests of a worker',
  on: 'worker',
  inject: async (context, { network }) => {
    network.delayRequests(context.random.between(100, 700))
    await sleep(longFaultDurationMs(context))
    await network.pass()
  },
}

/**
 * How long the workers compete for locks without pausing. It must be longer than the time for which the
 * starvation check allows a waiter to be overtaken.
 */
const COMPETITION_DURATION_MS = 6_000

const highLatencyWorker: Fault = {
  name: HIGH_LATENCY_FAULT_NAME,
  // Mark all workers as affected, although only one gets a slow network. All of them compete at full speed,
  // which can overload a database and delay any worker.
  on: 'all',
  inject: async ({ workers }, victim) => {
    victim.network.delayRequests(20)
    for (const worker of workers)
      worker.send({ do: 'compete', ms: COMPETITION_DURATION_MS, large: worker === victim })
    await sleep(COMPETITION_DURATION_MS)
    await victim.network.pass()
  },
}

const lostReplies: Fault = {
  name: 'script applied, connection cut before the reply',
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers) network.dropReply(/^EVAL/, context.random.between(1, 3))
    await sleep(context.watchdogMs / 2)
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

const lostAcquireReplies: Fault = {
  name: 'acquire applied, connection cut before the reply',
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers)
      network.dropReply(({ request }) => request !== undefined && isAcquire(request), 2)
    await sleep(context.watchdogMs / 2)
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

const lostLatchReplies: Fault = {
  name: 'latch count-down applied, connection cut before the reply',
  on: 'all',
  inject: async (context) => {
    await loseReplies(context, LATCH_PREFIX)
  },
}

const lostPermitReplies: Fault = {
  name: 'unleased permit change applied, connection cut before the reply',
  on: 'all',
  inject: async (context) => {
    await loseReplies(context, UNLEASED_PREFIX)
  },
}

/** Drops the replies to scripts whose first key starts with `prefix`. */
async function loseReplies({ workers, watchdogMs }: FaultContext, keyPrefix: string): Promise<void> {
  const matchesPrefix = ({ argv }: Request): boolean =>
    /^EVAL/i.test(argv[0] ?? '') && argv[3]?.startsWith(keyPrefix) === true
  for (const { network } of workers)
    network.dropReply(({ request }) => request !== undefined && matchesPrefix(request), 3)
  await sleep(watchdogMs / 2)
  await Promise.all(workers.map(({ network }) => network.pass()))
}

/**
 * Whether a request runs an acquire script. Such a script has three keys and at most four arguments: owner,
 * count, lease time and time waited.
 */
function isAcquire({ argv }: Request): boolean {
  return /^EVAL/i.test(argv[0] ?? '') && argv[2] === '3' && argv.length <= 10
}

const killCommandConnections: Fault = {
  name: 'CLIENT KILL normal',
  on: 'all',
  inject: async ({ topology }) => {
    await Promise.all((await topology.primaries()).map((admin) => admin.killConnections('normal')))
  },
}

const killSubscriberConnections: Fault = {
  name: 'CLIENT KILL pubsub',
  on: 'all',
  inject: async ({ topology }) => {
    await Promise.all(topology.allAdmins().map((admin) => admin.killConnections('pubsub')))
  },
}

const flushScripts: Fault = {
  name: 'SCRIPT FLUSH',
  on: 'all',
  inject: async ({ topology }) => {
    await Promise.all(redisAdmins(topology.allAdmins()).map((admin) => admin.flushScripts()))
  },
}

const forceRelease: Fault = {
  name: REMOVAL_FAULT_NAMES.force,
  on: 'all',
  inject: async (context) => {
    for (let round = 0; round < 3; round++) {
      await context.forceReleaseAll()
      await sleep(context.random.between(50, 400))
    }
  },
}

/** Faults on the worker processes. */
export const WORKER_FAULTS = {
  stopWorker,
  killWorker,
  blockWorker,
} as const satisfies Readonly<Record<string, Fault>>

/** Network faults between the workers and the servers that work with any protocol. */
export const NETWORK_FAULTS = {
  cutConnections,
  refuseConnections,
  blackHole,
  partition,
  lateRequests,
  heldReplies: withholdReplies,
  heldRepliesToAll: withholdRepliesToAll,
  slowReplies,
  slowRequests,
  distantWorker: highLatencyWorker,
} as const satisfies Readonly<Record<string, Fault>>

/**
 * All network faults for Redis: the generic ones, and those that drop the replies to specific Redis commands.
 */
export const REDIS_NETWORK_FAULTS = {
  ...NETWORK_FAULTS,
  lostReplies,
  lostAcquireReplies,
  lostLatchReplies,
  lostPermitReplies,
} as const satisfies Readonly<Record<string, Fault>>

/** Faults that the coordinator injects with admin commands. */
export const COMMAND_FAULTS = {
  killCommandConnections,
  killSubscriberConnections,
  flushScripts,
  force: forceRelease,
} as const satisfies Readonly<Record<string, Fault>>
