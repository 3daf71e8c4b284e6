/** Faults for a Redis primary and replicas that Sentinels monitor. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../test/support/eventually.js'
import { PRIMARY_NAME } from '../test/support/sentinel.js'
import type { RedisServer } from '../test/support/server.js'
import { quickCopies, slowCopies } from './copies.js'
import { now } from './journal.js'
import { pauseClients } from './pause.js'
import { restartWithData } from './restarts.js'
import { inShape, lastMoment, settling, span, standAlone, type Scene } from './scene.js'
import type { SentinelShape } from './shape-sentinel.js'

const SETTLED_WITHIN_MS = 60_000

const switchOver = inShape('sentinel', 'planned failover (SENTINEL FAILOVER)', async (shape) => {
  await shape.servers.failover()
  await settled(shape)
})

const killPrimary = inShape('sentinel', 'primary killed, restarted later', async (shape, scene) => {
  const { servers } = shape
  const dead = await servers.primary()
  await dead.kill()
  lastMoment(scene)
  await servers.replaced(dead)
  await comeBack(shape, dead)
})

async function comeBack(shape: SentinelShape, dead: RedisServer): Promise<void> {
  await dead.start()
  await follow(shape, dead)
  await settled(shape)
}

/**
 * Makes a server a replica of the current primary. In production, the config file that Sentinels rewrite would
 * do this.
 */
async function follow({ servers }: SentinelShape, server: RedisServer): Promise<void> {
  const port = servers.portOf(await servers.primary())
  const told = (): Promise<boolean> =>
    server.send('REPLICAOF', '127.0.0.1', port).then(
      () => true,
      () => false,
    )
  // Retry, because the Sentinels may be reconfiguring the same server, which closes its connections.
  await eventually(told, 'the server to accept REPLICAOF')
}

/** The other replica keeps acknowledging grants. The restarted one must not be waited for until it has synced. */
const emptyReplica = settling('sentinel', 'replica restarted without its data, then a full sync', {
  make: async (shape, scene) => {
    const { servers } = shape
    const primary = await servers.primary()
    const replica = scene.random.pick(servers.data.filter((server) => server !== primary))
    await slowCopies(primary)
    await unreached(scene, replica, async () => {
      await replica.kill()
      await replica.start()
      await follow(shape, replica)
    })
  },
  settle: async (shape) => {
    await settled(shape)
    await quickCopies(await shape.servers.primary())
  },
})

/** A rolling restart: the Sentinels, the replicas, then the old primary after a failover. */
const restartAll = inShape(
  'sentinel',
  'rolling restart of all servers, with their data',
  async (shape, scene) => {
    const { servers } = shape
    const before = await servers.primary()
    for (const sentinel of servers.sentinels) {
      await sentinel.kill()
      await sentinel.start()
      await settled(shape)
    }
    for (const server of servers.data.filter((one) => one !== before)) await renew(shape, scene, server)
    await servers.failover()
    await settled(shape)
    await renew(shape, scene, before)
  },
)

async function renew(shape: SentinelShape, scene: Scene, replica: RedisServer): Promise<void> {
  await unreached(scene, replica, async () => {
    await restartWithData(replica)
    await follow(shape, replica)
  })
  await settled(shape)
}

/**
 * Hides a server from the workers during `work`. Without a config file it restarts as a primary, which it would
 * not do in production.
 */
async function unreached(
  { shape, seats }: Scene,
  server: RedisServer,
  work: () => Promise<void>,
): Promise<void> {
  const ways = seats.map(({ links }) => links.part([shape.targets.indexOf(server.port)]))
  for (const way of ways) {
    way.refuse()
    way.cutAll()
  }
  await work()
  await Promise.all(ways.map((way) => way.pass()))
}

const cutReplicas = inShape(
  'sentinel',
  'replicas cut off, primary killed, another elected',
  async (shape, scene) => {
    const { servers } = shape
    const dead = await servers.primary()
    const from = now()
    await servers.loseLatest(() => standAlone(scene, dead, { from, replication: shape.replication }))
    await comeBack(shape, dead)
  },
)

/** After it resumes, the old primary claims to be the primary for several seconds. */
const stopPrimary = inShape('sentinel', 'primary stopped until another is elected', async (shape, scene) => {
  const silent = await shape.servers.primary()
  silent.pause()
  lastMoment(scene)
  try {
    await shape.servers.replaced(silent)
  } finally {
    silent.resume()
  }
  await settled(shape)
})

const stopReplica = inShape('sentinel', 'replica stopped (STOP, CONT)', async ({ servers }, scene) => {
  const primary = await servers.primary()
  const replica = scene.random.pick(servers.data.filter((server) => server !== primary))
  replica.pause()
  await sleep(span(scene))
  replica.resume()
})

/**
 * Resolves when the Sentinels agree and all replicas follow the primary directly. A primary that is
 * unresponsive for a second is replaced, and that failover must finish before the fault counts as healed.
 */
async function settled({ servers }: SentinelShape): Promise<void> {
  const calm = async (): Promise<boolean> =>
    (await Promise.all(servers.sentinels.map(flagsAt))).every((flags) => flags === 'master')
  await eventually(calm, 'the Sentinels to agree on the primary', SETTLED_WITHIN_MS)
  const followed = async (): Promise<boolean> => {
    // The Sentinels close all connections of a server that they demote, including this one.
    const info = String(await (await servers.primary()).send('INFO', 'replication').catch(() => ''))
    return info.split('state=online').length === servers.data.length
  }
  await eventually(followed, 'all replicas to follow the primary', SETTLED_WITHIN_MS)
}

async function flagsAt(sentinel: RedisServer): Promise<string | undefined> {
  const words = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  return words[words.indexOf('flags') + 1]
}

/** The faults that are specific to the `sentinel` topology. */
export const SENTINEL_FAULTS = {
  switchOver,
  killPrimary,
  cutReplicas,
  stopPrimary,
  stopReplica,
  emptyReplica,
  restartAll,
  pauseAll: pauseClients('sentinel', 'ALL', settled),
  pauseWrites: pauseClients('sentinel', 'WRITE', settled),
} as const
