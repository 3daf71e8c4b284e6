/**
 * Records what real servers reply in each scene that the witnesses must judge.
 * Usage: HOLDFAST_REDIS_SERVER=PATH node test/unit/stores/redis/replication/witnesses/record.program.ts NAME
 */
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../../../../../support/cluster.ts'
import { eventuallySlow } from '../../../../../support/eventually.ts'
import { startReplicas, writeThrough } from '../../../../../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../../../support/sentinel.ts'
import type { RedisServer } from '../../../../../support/server.ts'
import type { Recording, Scene } from './recordings.ts'

/** Longer than every margin of the witnesses. */
const SILENCE_MS = 8_000

async function infoOf(server: RedisServer): Promise<string> {
  const lines = String(await server.send('INFO')).split('\r\n')
  return lines
    .filter((line) => /^(run_id|role|connected_slaves|slave\d|master_repl|repl_backlog_a)/.test(line))
    .join('\n')
}

/** Replicas that are online report an offset only once they have confirmed a write. */
async function untilInSync(primary: RedisServer, replicas: number): Promise<void> {
  await writeThrough(primary, replicas, 'SET', '{b}', 'x')
}

async function recordAddress(): Promise<Recording['address']> {
  await using servers = await startReplicas({ replicas: 2 })
  const { primary, replicas } = servers
  const scene = async (): Promise<Scene> => ({ info: await infoOf(primary), replies: [] })
  await untilInSync(primary, 2)
  const healthy = await scene()
  for (const replica of replicas) replica.pause()
  await sleep(SILENCE_MS)
  const silent = await scene()
  for (const replica of replicas) await replica.kill()
  await using lone = await startReplicas({ replicas: 0 })
  return { healthy, silent, dropped: await scene(), lone: { info: await infoOf(lone.primary), replies: [] } }
}

async function recordSentinels(): Promise<Recording['sentinels']> {
  await using group = await startSentinelGroup({ noFailover: true })
  const [primary, replica, other] = group.data
  const [sentinel, ...peers] = group.sentinels
  if (!primary || !replica || !other || !sentinel) throw new Error('servers are missing')
  const scene = async (info?: string): Promise<Scene> => {
    const ask = (what: string) => sentinel.send('SENTINEL', what, PRIMARY_NAME)
    const replies = await Promise.all(['MASTER', 'REPLICAS', 'SENTINELS'].map(ask))
    return {
      info: info ?? (await infoOf(primary)),
      replies: replies.map((reply) => JSON.stringify(reply).replaceAll('"', "'")),
    }
  }
  await untilInSync(primary, 2)
  await eventuallySlow(async () => !String((await scene()).replies).includes("'err'"), 'both links are known')
  const healthy = await scene()
  for (const server of [replica, ...peers]) server.pause()
  await sleep(SILENCE_MS)
  const cut = await scene()
  for (const server of [replica, ...peers]) server.resume()
  await sleep(SILENCE_MS)
  await replica.kill()
  const justKilled = await scene()
  await sleep(SILENCE_MS)
  const dead = await scene()
  await group.replacePrimary(primary)
  const newId = /run_id:(\w+)/.exec(await infoOf(other))?.[1] ?? ''
  const namesSuccessor = async () => (await scene(dead.info)).replies[0]?.includes(newId) === true
  await eventuallySlow(namesSuccessor, 'the Sentinel has identified the new primary')
  return { healthy, cut, justKilled, dead, replaced: await scene(dead.info) }
}

async function recordCluster(): Promise<Recording['cluster']> {
  await using cluster = await startCluster()
  const [primary, [replica]] = [await cluster.primaryOf(0), await cluster.replicasOf(0)]
  if (replica === undefined) throw new Error('the replica is missing')
  const scene = async (server = primary): Promise<Scene> => ({
    info: await infoOf(primary),
    replies: [String(await server.send('CLUSTER', 'NODES'))],
  })
  await untilInSync(primary, 1)
  const [healthy, demoted] = [await scene(), await scene(replica)]
  await replica.kill()
  await sleep(SILENCE_MS / 20)
  const justKilled = await scene()
  await sleep(SILENCE_MS)
  const dead = await scene()
  await replica.start()
  await cluster.waitForReplica(0)
  await untilInSync(primary, 1)
  for (const node of cluster.nodes) if (node !== primary) node.pause()
  await sleep(SILENCE_MS)
  const cut = await scene()
  for (const node of cluster.nodes) if (node !== primary) node.resume()
  await using shard = await startCluster({ primaries: 1 })
  return { healthy, demoted, justKilled, dead, cut, oneShard: await scene(await shard.primaryOf(0)) }
}

const [address, sentinels, cluster] = await Promise.all([recordAddress(), recordSentinels(), recordCluster()])
const path = new URL(`${process.argv[2] ?? 'recording'}.json`, import.meta.url)
writeFileSync(path, `${JSON.stringify({ address, sentinels, cluster } satisfies Recording, undefined, 2)}\n`)
