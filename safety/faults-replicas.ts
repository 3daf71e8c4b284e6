/** Faults for a Redis primary with replicas and no Sentinels. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../test/support/eventually.js'
import { startProxy } from '../test/support/proxy.js'
import { followedBy, type Replicas } from '../test/support/replicas.js'
import type { RedisServer } from '../test/support/server.js'
import { copied, copyAnew } from './copies.js'
import { now } from './journal.js'
import { restartWithData } from './restarts.js'
import { inShape, lastMoment, longSpan, settling, span, standAlone, type Scene } from './scene.js'
import type { ReplicasShape } from './shape-replicas.js'

const stopPrimary = inShape('replicas', 'primary stopped (STOP, CONT)', async ({ servers }, scene) => {
  servers.primary.pause()
  await sleep(span(scene))
  servers.primary.resume()
})

const stopReplica = inShape('replicas', 'replica stopped (STOP, CONT)', async ({ servers }, scene) => {
  const replica = scene.random.pick(servers.replicas)
  replica.pause()
  await sleep(longSpan(scene))
  replica.resume()
})

const stopReplicas = inShape('replicas', 'all replicas stopped (STOP, CONT)', async ({ servers }, scene) => {
  for (const replica of servers.replicas) replica.pause()
  await sleep(longSpan(scene))
  for (const replica of servers.replicas) replica.resume()
})

const promoteReplica = inShape('replicas', 'primary killed, a replica promoted', async (shape, scene) => {
  const { servers } = shape
  const dead = servers.primary
  await dead.kill()
  lastMoment(scene)
  await sleep(scene.random.between(0, 300))
  await servers.promote(await furthest(servers.replicas))
  await leadTo(shape, scene, dead)
})

const cutReplicas = inShape(
  'replicas',
  'replicas cut off, primary killed, a replica promoted',
  async (shape, scene) => {
    const dead = shape.servers.primary
    const from = now()
    for (const replica of shape.servers.replicas) await reaches(replica, await offsetOf(dead))
    await shape.servers.loseLatest(() => standAlone(scene, dead, { from, replication: shape.replication }))
    await leadTo(shape, scene, dead)
  },
)

/** Promotes a replica that was cut off while the other replica acknowledged the grants. */
const promoteDeaf = inShape(
  'replicas',
  'primary killed, the lagging replica promoted',
  async (shape, scene) => {
    const { servers } = shape
    const { random, tell } = scene
    const dead = servers.primary
    const chosen = random.pick(servers.replicas)
    using deaf = await deafen(servers, [chosen])
    await sleep(random.between(300, 900))
    await dead.kill()
    tell({ is: 'rolled-back', from: deaf.from, why: 'other' })
    await servers.promote(chosen)
    await leadTo(shape, scene, dead)
  },
)

/** A pending WAIT fails with an error at the demotion, so its caller must not get the lock. */
const demotePrimary = inShape(
  'replicas',
  'primary demoted while grants wait for replicas',
  async (shape, scene) => {
    const { servers } = shape
    const { random, seats, tell } = scene
    const old = servers.primary
    using deaf = await deafen(servers, servers.replicas)
    await sleep(random.between(100, 700))
    const chosen = (await furthest(servers.replicas)) ?? old
    const takeoverAt = now()
    const leave = async (): Promise<void> => {
      await eventually(
        async () => (await infoOf(old)).includes('role:slave'),
        'the old primary to be demoted',
      )
      tell({ is: 'rolled-back', from: deaf.from, why: 'renewals', takeoverAt })
      await sleep(random.between(0, 200))
      leadWorkers(seats, chosen)
    }
    // Redirect the workers without waiting for `promote`, which takes longer than a lease.
    await Promise.all([servers.promote(chosen), leave()])
  },
)

/**
 * No replica is in sync during this fault, and locks must still be granted. The next fault waits for the sync
 * to end.
 */
const copyData = settling('replicas', 'all replicas forced into a full sync', {
  make: ({ servers }) => copyAnew(servers.primary),
  settle: ({ servers }) => copied(servers.primary, servers.replicas.length),
})

/** A rolling restart: restart the replicas, fail over to one of them, then restart the old primary. */
const restartAll = inShape(
  'replicas',
  'rolling restart of all servers, with their data',
  async ({ servers }, { random, seats, tell }) => {
    for (const replica of servers.replicas) {
      await restartWithData(replica)
      await follow(servers, replica, servers.portOf(servers.primary))
      await sleep(random.between(0, 300))
    }
    const old = servers.primary
    const from = now()
    const chosen = await switchTo(servers, random.pick(servers.replicas))
    tell({ is: 'rolled-back', from, why: 'renewals', takeoverAt: from })
    leadWorkers(seats, chosen)
    await restartWithData(old)
    await follow(servers, old, servers.portOf(chosen))
  },
)

/** Fails over without data loss: the primary pauses writes until the chosen replica has caught up. */
async function switchTo(servers: Replicas, chosen: RedisServer): Promise<RedisServer> {
  const old = servers.primary
  await old.send('CLIENT', 'PAUSE', PAUSE_MS, 'WRITE')
  await reaches(chosen, await offsetOf(old))
  await servers.promote(chosen)
  await old.send('CLIENT', 'UNPAUSE')
  return chosen
}

const PAUSE_MS = 60_000

/** A partition in which replicas receive nothing, although their connections to the primary stay open. */
interface Deafness extends Disposable {
  /** The replicas have every write made before this time. */
  readonly from: number
}

async function deafen(servers: Replicas, replicas: readonly RedisServer[]): Promise<Deafness> {
  const way = await startProxy({ port: servers.portOf(servers.primary) })
  for (const replica of replicas) await follow(servers, replica, way.port)
  const from = now()
  for (const replica of replicas) await reaches(replica, await offsetOf(servers.primary))
  way.blackHole()
  return {
    from,
    [Symbol.dispose]: () => {
      way.close()
    },
  }
}

async function reaches(replica: RedisServer, offset: number): Promise<void> {
  await eventually(async () => (await offsetOf(replica)) >= offset, 'the replica to catch up')
}

/** Points a replica at `port`, and resolves when both the replica and the primary report the connection. */
async function follow(servers: Replicas, replica: RedisServer, port: number): Promise<void> {
  await replica.send('REPLICAOF', '127.0.0.1', port)
  const follows = async (): Promise<boolean> => (await infoOf(replica)).includes('master_link_status:up')
  await eventually(follows, 'the replica to connect to its primary')
  await followedBy(servers.primary, servers.replicas.length)
}

function leadWorkers(seats: Scene['seats'], { port }: RedisServer): void {
  for (const { links } of seats) {
    links.retarget(port)
    links.cutAll()
  }
}

/** Redirects the workers to the new primary, and restarts the old primary as an empty replica. */
async function leadTo({ servers }: ReplicasShape, { seats }: Scene, dead: RedisServer): Promise<void> {
  const { primary } = servers
  leadWorkers(seats, primary)
  await dead.start()
  await servers.promote(primary)
}

async function furthest(replicas: readonly RedisServer[]): Promise<RedisServer | undefined> {
  const offsets = await Promise.all(
    replicas.map(async (replica) => ({ replica, offset: await offsetOf(replica) })),
  )
  return offsets.sort((a, b) => b.offset - a.offset)[0]?.replica
}

/** Returns the replication offset of a replica or primary. */
async function offsetOf(server: RedisServer): Promise<number> {
  const info = await infoOf(server)
  const [, offset] = /^slave_repl_offset:(\d+)/m.exec(info) ?? /^master_repl_offset:(\d+)/m.exec(info) ?? []
  return Number(offset ?? 0)
}

async function infoOf(server: RedisServer): Promise<string> {
  return String(await server.send('INFO', 'replication'))
}

/** The faults that are specific to the `replicas` topology. */
export const REPLICAS_FAULTS = {
  stopPrimary,
  stopReplica,
  stopReplicas,
  promoteReplica,
  cutReplicas,
  promoteDeaf,
  demotePrimary,
  copyData,
  restartAll,
} as const
