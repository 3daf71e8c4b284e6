/** What is done to the members of red locks. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../test/support/server.js'
import { endEmpty, memberOf } from './losses.js'
import { pauseClients } from './pause.js'
import type { Links } from './links.js'
import { restartWithData } from './restarts.js'
import { inShape, longSpan, span, type Fault, type Scene } from './scene.js'

/** With two away a majority is left; with three nobody is granted, and who holds is told by its deadline. */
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

/** As for a new version: a majority is always there. */
const restartAll = inShape(
  'masters',
  'all servers restarted one after the other, with their data',
  async ({ servers }, { random }) => {
    for (const server of servers) {
      await restartWithData(server)
      await sleep(random.between(0, 300))
    }
  },
)

/** Whoever had a bare majority with it shares the lock from now on: closed by a restart later than any lease. */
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

/** A majority is left, and has to do without them. */
const muteTwo = halfDeaf(2, 'links of a worker to two of five servers go nowhere', async (links, scene) => {
  links.blackHole()
  await sleep(longSpan(scene))
  links.cutAll()
})

/** They have voted, and the votes arrive when they may be worth nothing any more. */
const lateThree = halfDeaf(3, 'votes of three of five servers late', async (links, scene) => {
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

/** All of them. */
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
