/** What is done to a primary that Sentinels watch over. */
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

const switchOver = inShape('sentinel', 'planned switch (SENTINEL FAILOVER)', async (shape) => {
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

/** As its configuration would say, had a server a file that Sentinels can rewrite. */
async function follow({ servers }: SentinelShape, server: RedisServer): Promise<void> {
  const port = servers.portOf(await servers.primary())
  const told = (): Promise<boolean> =>
    server.send('REPLICAOF', '127.0.0.1', port).then(
      () => true,
      () => false,
    )
  // The Sentinels may be telling it the same, and each of them ends its connections with that.
  await eventually(told, 'a server being told to follow')
}

/** One replica is left that confirms; the other one is not waited for until it has its copy. */
const emptyReplica = settling('sentinel', 'replica restarted without its data, which takes a new copy', {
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

/** As for a new version: the Sentinels, the replicas, and the primary when another one has taken over. */
const restartAll = inShape(
  'sentinel',
  'all servers restarted one after the other, with their data',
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

/** With such a file it would not take itself for a primary until it is told, and nobody may hear that from it. */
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

/** The old primary says that it is one for seconds after it goes on. */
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
 * Resolves when the Sentinels agree and all others follow the primary itself. Whoever answers nobody for a second is
 * replaced: then that has to be over before the fault is.
 */
async function settled({ servers }: SentinelShape): Promise<void> {
  const calm = async (): Promise<boolean> =>
    (await Promise.all(servers.sentinels.map(flagsAt))).every((flags) => flags === 'master')
  await eventually(calm, 'Sentinels that agree', SETTLED_WITHIN_MS)
  const followed = async (): Promise<boolean> => {
    // The Sentinels end the connections of one that they demote, ours too.
    const info = String(await (await servers.primary()).send('INFO', 'replication').catch(() => ''))
    return info.split('state=online').length === servers.data.length
  }
  await eventually(followed, 'a primary that all others follow', SETTLED_WITHIN_MS)
}

async function flagsAt(sentinel: RedisServer): Promise<string | undefined> {
  const words = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  return words[words.indexOf('flags') + 1]
}

/** All of them. */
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
