/** Faults for the independent servers of a red lock. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../test/support/server.js'
import { endEmpty, memberOf } from './losses.js'
import { pauseClients } from './pause.js'
import type { Links } from './links.js'
import { restartWithData } from './restarts.js'
import { inShape, longSpan, span, type Fault, type Scene } from './scene.js'

/**
 * With two servers stopped a majority remains. With three, no grant is possible and holders lose their leases
 * at the deadline.
 */
const stopTwo = stopSome(2, 'two of five servers stopped (STOP, CONT)')
const stopThree = stopSome(3, 'three of five servers stopped (STOP, CONT)')

const restartTwo = inShape(
  'masters',
  'two of five servers killed, restarted with their data',
  async ({ servers }, scene) => {
    const dead = someOf(servers, 2, scene)
    await Promise.all(dead.map((server) => server.kill()))
    await sleep(span(scene))
    await Promise.all(dead.map((server) => server.start()))
  },
)

/** A rolling restart, during which a majority is always available. */
const restartAll = inShape(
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
 * A holder whose minimal majority included this server is no longer exclusive. The remedy is to delay the
 * restart past the longest lease.
 */
const restartEmpty = inShape(
  'masters',
  'one of five servers restarted without its data',
  async ({ servers }, scene) => {
    const server = scene.random.pick(servers)
    await endEmpty(server, memberOf(scene, server.port))
    await sleep(scene.random.between(0, 800))
    await server.start()
  },
)

function stopSome(count: number, name: string): Fault {
  return inShape('masters', name, async ({ servers }, scene) => {
    const stopped = someOf(servers, count, scene)
    for (const server of stopped) server.pause()
    await sleep(span(scene))
    for (const server of stopped) server.resume()
  })
}

function someOf(servers: readonly RedisServer[], count: number, { random }: Scene): readonly RedisServer[] {
  return random.shuffled(servers).slice(0, count)
}

/** The worker must acquire with the remaining three servers. */
const muteTwo = halfDeaf(
  2,
  'connections of a worker to two of five servers black-holed',
  async (links, scene) => {
    links.blackHole()
    await sleep(longSpan(scene))
    links.cutAll()
  },
)

/** The servers vote, but their replies may arrive after the votes have expired. */
const lateThree = halfDeaf(3, 'votes of three of five servers delayed', async (links, scene) => {
  links.holdReplies()
  await sleep(span(scene))
})

function halfDeaf(count: number, name: string, make: (links: Links, scene: Scene) => Promise<void>): Fault {
  return {
    name,
    on: 'worker',
    make: async (scene, { links }) => {
      const places = scene.random.shuffled(links.ports.map((_, place) => place)).slice(0, count)
      const some = links.part(places)
      await make(some, scene)
      await some.pass()
    },
  }
}

/** The faults that are specific to the `masters` topology. */
export const MASTERS_FAULTS = {
  muteTwo,
  lateThree,
  stopTwo,
  stopThree,
  restartTwo,
  restartEmpty,
  restartAll,
  pauseAll: pauseClients('masters', 'ALL'),
} as const
