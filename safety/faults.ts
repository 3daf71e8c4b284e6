/**
 * Faults that apply to several topologies: on worker processes, on their connections, and through admin
 * commands.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Request } from '../test/support/proxy.js'
import { BARE } from './bare-permits.js'
import { controlsIn } from './control.js'
import { LATCH } from './latches.js'
import { REMOVALS } from './reasons.js'
import { longSpan, span, type Fault, type Scene } from './scene.js'
import { DISTANT_WORKER } from './starvation.js'

const stopWorker: Fault = {
  name: 'worker stopped (STOP, CONT)',
  on: 'worker',
  make: async (scene, victim) => {
    victim.stop()
    await sleep(longSpan(scene))
    victim.resume()
  },
}

const killWorker: Fault = {
  name: 'worker killed (kill -9)',
  on: 'worker',
  make: async ({ random }, victim) => {
    await victim.kill()
    await sleep(random.between(0, 300))
    await victim.fill()
  },
}

const blockWorker: Fault = {
  name: 'event loop of a worker blocked',
  on: 'worker',
  make: async (scene, victim) => {
    const ms = longSpan(scene)
    victim.order({ do: 'block', ms })
    await sleep(ms)
  },
}

const cutLinks: Fault = {
  name: 'connections cut',
  on: 'all',
  make: async ({ seats }) => {
    for (const { links } of seats) links.cutAll()
  },
}

const refuseLinks: Fault = {
  name: 'connections of a worker cut and refused',
  on: 'worker',
  make: async (scene, { links }) => {
    links.refuse()
    links.cutAll()
    await sleep(span(scene))
    await links.pass()
  },
}

const blackHole: Fault = {
  name: 'connections of a worker black-holed, data lost',
  on: 'worker',
  make: async (scene, { links }) => {
    links.blackHole()
    await sleep(longSpan(scene))
    links.cutAll()
    await links.pass()
  },
}

const partition: Fault = {
  name: 'connections of a worker partitioned, data delayed',
  on: 'worker',
  make: async (scene, { links }) => {
    links.holdRequests()
    links.holdReplies()
    await sleep(longSpan(scene))
    await links.pass()
  },
}

/**
 * Returns a fault that delivers the last requests of closed connections after the requests of their
 * replacements.
 */
export function lateBytes(leastMs: number, mostMs: number): Fault {
  return {
    name: 'connections cut, their last requests delivered late',
    on: 'all',
    make: async (scene) => {
      for (const { links } of scene.seats) links.holdRequestsOfNow()
      await sleep(scene.random.between(leastMs, mostMs))
      for (const { links } of scene.seats) links.cutClients()
      await sleep(longSpan(scene))
      await Promise.all(scene.seats.map(({ links }) => links.pass()))
    },
  }
}

const heldReplies: Fault = {
  name: 'replies to a worker withheld',
  on: 'worker',
  make: async (scene, { links }) => {
    links.holdReplies()
    await sleep(span(scene))
    await links.pass()
  },
}

const heldRepliesToAll: Fault = {
  name: 'replies to all workers withheld',
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.holdReplies()
    await sleep(longSpan(scene))
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

const slowReplies: Fault = {
  name: 'slow replies to a worker',
  on: 'worker',
  make: async (scene, { links }) => {
    links.delayReplies(scene.random.between(100, 700))
    await sleep(longSpan(scene))
    await links.pass()
  },
}

const slowRequests: Fault = {
  name: 'slow requests of a worker',
  on: 'worker',
  make: async (scene, { links }) => {
    links.delayRequests(scene.random.between(100, 700))
    await sleep(longSpan(scene))
    await links.pass()
  },
}

/** Long enough for the starvation check to see a waiter being overtaken past its grace period. */
const COMPETITION_MS = 6_000

const distantWorker: Fault = {
  name: DISTANT_WORKER,
  // Every worker gets extra load, which can saturate a database.
  on: 'all',
  make: async ({ seats }, victim) => {
    victim.links.delayRequests(20)
    for (const seat of seats) seat.order({ do: 'compete', ms: COMPETITION_MS, large: seat === victim })
    await sleep(COMPETITION_MS)
    await victim.links.pass()
  },
}

const lostReplies: Fault = {
  name: 'script applied, connection cut before the reply',
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.dropReply(/^EVAL/, scene.random.between(1, 3))
    await sleep(scene.watchdogMs / 2)
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

const lostAcquireReplies: Fault = {
  name: 'acquire applied, connection cut before the reply',
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats)
      links.dropReply(({ request }) => request !== undefined && isAcquire(request), 2)
    await sleep(scene.watchdogMs / 2)
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

const lostLatchReplies: Fault = {
  name: 'latch count-down applied, connection cut before the reply',
  on: 'all',
  make: async (scene) => {
    await loseReplies(scene, LATCH)
  },
}

const lostPermitReplies: Fault = {
  name: 'unleased permit change applied, connection cut before the reply',
  on: 'all',
  make: async (scene) => {
    await loseReplies(scene, BARE)
  },
}

/** Drops the replies to scripts whose first key starts with `prefix`. */
async function loseReplies({ seats, watchdogMs }: Scene, begin: string): Promise<void> {
  const isAbout = ({ words }: Request): boolean =>
    /^EVAL/i.test(words[0] ?? '') && words[3]?.startsWith(begin) === true
  for (const { links } of seats)
    links.dropReply(({ request }) => request !== undefined && isAbout(request), 3)
  await sleep(watchdogMs / 2)
  await Promise.all(seats.map(({ links }) => links.pass()))
}

/**
 * Recognises an acquire script by its arguments: three keys, then at most owner, count, lease time and time
 * waited.
 */
function isAcquire({ words }: Request): boolean {
  return /^EVAL/i.test(words[0] ?? '') && words[2] === '3' && words.length <= 10
}

const killCommandLinks: Fault = {
  name: 'CLIENT KILL normal',
  on: 'all',
  make: async ({ shape }) => {
    await Promise.all((await shape.primaries()).map((control) => control.killLinks('normal')))
  },
}

const killSubscriberLinks: Fault = {
  name: 'CLIENT KILL pubsub',
  on: 'all',
  make: async ({ shape }) => {
    await Promise.all(shape.everybody().map((control) => control.killLinks('pubsub')))
  },
}

const flushScripts: Fault = {
  name: 'SCRIPT FLUSH',
  on: 'all',
  make: async ({ shape }) => {
    await Promise.all(controlsIn(shape.everybody()).map((control) => control.flushScripts()))
  },
}

const force: Fault = {
  name: REMOVALS.force,
  on: 'all',
  make: async (scene) => {
    for (let times = 0; times < 3; times++) {
      await scene.rob()
      await sleep(scene.random.between(50, 400))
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
export const BYTE_FAULTS = {
  cutLinks,
  refuseLinks,
  blackHole,
  partition,
  lateBytes: lateBytes(30, 200),
  heldReplies,
  heldRepliesToAll,
  slowReplies,
  slowRequests,
  distantWorker,
} as const satisfies Readonly<Record<string, Fault>>

/** `NETWORK_FAULTS` plus the faults that match Redis commands. */
export const LINK_FAULTS = {
  ...BYTE_FAULTS,
  lostReplies,
  lostAcquireReplies,
  lostLatchReplies,
  lostPermitReplies,
} as const satisfies Readonly<Record<string, Fault>>

/** Faults that the coordinator injects with admin commands. */
export const COMMAND_FAULTS = {
  killCommandLinks,
  killSubscriberLinks,
  flushScripts,
  force,
} as const satisfies Readonly<Record<string, Fault>>
