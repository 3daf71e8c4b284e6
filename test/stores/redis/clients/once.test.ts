import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { CLIENTS } from '../../../contract/clients.js'
import type { Endpoint } from '../../../contract/topologies.js'
import { startCluster, type TestCluster } from '../../../support/cluster.js'
import { eventually } from '../../../support/eventually.js'
import type { Proxy } from '../../../support/proxy.js'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.js'
import type { RedisServer } from '../../../support/server.js'
import { failure, INCR, delivery, run } from './calls.js'
import { passThroughRun } from '../../../../src/stores/redis/clients/adapter.js'

const LIBRARIES = ['ioredis 5', 'ioredis 6', 'node-redis 5', 'node-redis 6', 'valkey-glide 2'] as const
const LONG = 60_000

interface Place {
  readonly entry: Endpoint
  readonly server: RedisServer
  readonly proxy: Proxy
}

/** The link drops when the server has executed the script, and before it has answered. */
async function answerLost(
  library: (typeof LIBRARIES)[number],
  { entry, server, proxy }: Place,
): Promise<number> {
  const client = await CLIENTS[library].open(entry)
  const port = createAdapter(client.raw)
  const key = `counter:{a}:${library}`
  try {
    const calm = delivery()
    await run(port, INCR, [key])
    await port.run({ script: INCR, keys: [key], args: [] }, passThroughRun(calm))
    expect(calm).toMatchObject({ atMostOnce: true, sends: 1 })
    proxy.dropReply('EVALSHA')
    const doubtful = delivery()
    const result = port.run({ script: INCR, keys: [key], args: [] }, passThroughRun(doubtful))
    const error = await failure(result).catch(() => undefined)
    if (error !== undefined) expect(error).toMatchObject({ kind: 'connection', outcome: 'unknown' })
    expect(doubtful.atMostOnce).toBe(false)
    await eventually(() => port.readiness === 'ready', 'the link is up again')
    await run(port, INCR, [key])
    return Number(await server.send('GET', key))
  } finally {
    await port.close()
    client.destroy()
  }
}

describe('a script whose answer is lost', () => {
  let watched: SentinelGroup
  let cluster: TestCluster
  beforeAll(async () => {
    watched = await startSentinelGroup({ proxied: true, noFailover: true })
    cluster = await startCluster({ proxied: true, replicas: 0, noFailover: true })
  }, LONG)
  afterAll(async () => {
    await watched[Symbol.asyncDispose]()
    await cluster[Symbol.asyncDispose]()
  })

  async function underSentinels(): Promise<Place> {
    const server = await watched.primary()
    const ports = watched.sentinels.map((sentinel) => watched.portOf(sentinel))
    return { entry: { kind: 'sentinel', ports, name: PRIMARY_NAME }, server, proxy: watched.proxyOf(server) }
  }

  async function inCluster(): Promise<Place> {
    const server = await cluster.primaryOf(slotOf('a'))
    return { entry: { kind: 'cluster', port: cluster.port }, server, proxy: cluster.proxyOf(server) }
  }

  it.each(LIBRARIES)(
    'is known to be doubtful, in a cluster over %s',
    async (library) => {
      const count = await answerLost(library, await inCluster())
      // Clusters of ioredis send again by themselves.
      expect(count).toBe(library.startsWith('ioredis') ? 5 : 4)
    },
    LONG,
  )

  it.each(['node-redis 5', 'node-redis 6'] as const)(
    'is not sent again, under Sentinels over %s',
    async (library) => {
      expect(await answerLost(library, await underSentinels())).toBe(4)
    },
    LONG,
  )
})
