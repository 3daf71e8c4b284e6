/** What is done to the nodes of a cluster, and to its slots. */
import { setTimeout as sleep } from 'node:timers/promises'
import { slotOf } from '../src/stores/redis/clients/slot.js'
import type { Migration } from '../test/support/migration.js'
import { quickCopies, slowCopies } from './copies.js'
import { now } from './journal.js'
import { pauseClients } from './pause.js'
import { restartWithData } from './restarts.js'
import { inShape, lastMoment, settling, standAlone, type Scene } from './scene.js'

/** So many locks are on their way at once. */
const TORN = 4
/** A primary that took over no longer ago must not die: its replica may not be elected then. */
const ELECTION_MS = 6_000

const killPrimary = inShape('cluster', 'primary killed, restarted later', async (shape, scene) => {
  const { servers } = shape
  const slot = someSlot(scene)
  const dead = await servers.primaryOf(slot)
  await sleep((shape.tookOverAt.get(dead) ?? -Infinity) + ELECTION_MS - now())
  const slots = await shape.slotsOf(dead)
  await dead.kill()
  lastMoment(scene, slots)
  await servers.replaced(slot, dead)
  await dead.start()
  await servers.inStep(slot)
})

const cutReplica = inShape(
  'cluster',
  'replica cut off, primary killed, the replica takes over',
  async (shape, scene) => {
    const { servers } = shape
    const slot = someSlot(scene)
    const dead = await servers.primaryOf(slot)
    await sleep((shape.tookOverAt.get(dead) ?? -Infinity) + ELECTION_MS - now())
    await servers.inStep(slot)
    const isolation = { slots: await shape.slotsOf(dead), from: now(), replication: shape.replication }
    await servers.loseLatest(slot, () => standAlone(scene, dead, isolation))
    await dead.start()
    await servers.inStep(slot)
  },
)

/** What clients have sent to the old primary it answers when it goes on, before it hears of the other one. */
const stopPrimary = inShape(
  'cluster',
  'primary stopped until its replica has taken over',
  async (shape, scene) => {
    const { servers } = shape
    const slot = someSlot(scene)
    const silent = await servers.primaryOf(slot)
    await sleep((shape.tookOverAt.get(silent) ?? -Infinity) + ELECTION_MS - now())
    await servers.inStep(slot)
    const slots = await shape.slotsOf(silent)
    silent.pause()
    lastMoment(scene, slots)
    try {
      await servers.replaced(slot, silent)
    } finally {
      silent.resume()
    }
    const from = now()
    await servers.replaced(slot, silent)
    scene.tell({ is: 'rolled-back', from, why: 'split', slots })
    await servers.inStep(slot)
  },
)

const handOver = inShape('cluster', 'planned switch (CLUSTER FAILOVER)', async (shape, scene) => {
  shape.tookOverAt.set(await shape.servers.failover(someSlot(scene)), now())
})

/** Its lock is held, and waited for, in every stage. */
const moveSlot = inShape('cluster', 'slot moved to another primary', async ({ servers }, scene) => {
  const slot = someSlot(scene)
  const migration = await servers.migrate(slot)
  await sleep(scene.random.between(0, 500))
  await migration.moveKeys()
  await sleep(scene.random.between(0, 500))
  await migration.end()
  // A replica that has not heard of it yet, and takes over then, would leave the slot to nobody.
  await servers.replaced(slot, migration.from)
})

/** Of a lock on its way its own key is at one server, and what belongs to it at the other: both together are nowhere. */
const tearSlots = inShape(
  'cluster',
  'slots on the move, their keys on both sides',
  async ({ servers }, scene) => {
    const { random, things, watchdogMs } = scene
    const names = random.shuffled(things.map(({ name }) => name)).slice(0, TORN)
    const moves = new Map<number, Migration>()
    for (const name of names) {
      const slot = slotOf(name)
      const move = moves.get(slot) ?? (await servers.migrate(slot))
      moves.set(slot, move)
      await move.moveKeys([name])
    }
    await sleep(random.between(0, watchdogMs))
    for (const [slot, move] of moves) {
      await move.end()
      await servers.replaced(slot, move.from)
    }
  },
)

/** As for a new version: of each primary the replica first, and the primary when that one has taken over. */
const restartAll = inShape(
  'cluster',
  'all servers restarted one after the other, with their data',
  async ({ servers, tookOverAt }) => {
    const slots = new Map((await servers.ranges()).map(({ primary, from }) => [primary, from]))
    for (const [primary, slot] of slots) {
      for (const replica of await servers.replicasOf(slot)) await restartWithData(replica)
      tookOverAt.set(await servers.failover(slot), now())
      await restartWithData(primary)
      await servers.inStep(slot)
    }
  },
)

/** The only replica of a primary: until it has its copy nobody can confirm, and nobody is asked to. */
const emptyReplica = settling('cluster', 'replica restarted without its data, which takes a new copy', {
  make: async ({ servers }, scene) => {
    const slot = someSlot(scene)
    const [replica] = await servers.replicasOf(slot)
    await slowCopies(await servers.primaryOf(slot))
    await replica?.kill()
    await replica?.start()
  },
  settle: async ({ servers }) => {
    for (const { from: slot, primary } of await servers.ranges()) {
      await servers.inStep(slot)
      await quickCopies(primary)
    }
  },
})

function someSlot({ random, things }: Scene): number {
  return slotOf(random.pick(things).name)
}

/** All of them. */
export const CLUSTER_FAULTS = {
  killPrimary,
  cutReplica,
  stopPrimary,
  handOver,
  moveSlot,
  tearSlots,
  emptyReplica,
  restartAll,
  pauseAll: pauseClients('cluster', 'ALL'),
  pauseWrites: pauseClients('cluster', 'WRITE'),
} as const
