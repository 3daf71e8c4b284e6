import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { CLIENTS } from '../../../contract/clients.ts'
import type { Endpoint } from '../../../contract/topologies.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import type { Proxy } from '../../../support/proxy.ts'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.ts'
import type { RedisServer } from '../../../support/server.ts'
import { failure, INCR, delivery, run } from './calls.ts'
import { passThroughRun } from '../../../../src/stores/redis/clients/adapter.ts'

const LIBRARIES = ['ioredis 5', 'ioredis 6', 'node-redis 5', 'node-redis 6', 'valkey-glide 2'] as const
const TIMEOUT_MS = 60_000

interface TargetServer {
  readonly entry: Endpoint
  readonly server: RedisServer
  readonly proxy: Proxy
}

/**
 * Drops the connection after the server has run a script but before its reply. Returns the total number of
 * runs.
 */
async function runWithLostReply(
  library: (typeof LIBRARIES)[number],
  { entry, server, proxy }: TargetServer,
): Promise<number> {
  const client = await CLIENTS[library].open(entry)
  const adapter = createAdapter(client.raw)
  const key = `counter:{a}:${library}`
  try {
    const undisturbed = delivery()
    await run(adapter, INCR, [key])
    await adapter.run({ script: INCR, keys: [key], args: [] }, passThroughRun(undisturbed))
    expect(undisturbed).toMatchObject({ atMostOnce: true, sends: 1 })
    proxy.dropReply('EVALSHA')
    const interrupted = delivery()
    const result = adapter.run({ script: INCR, keys: [key], args: [] }, passThroughRun(interrupted))
    const error = await failure(result).catch(() => undefined)
    if (error !== undefined) expect(error).toMatchObject({ kind: 'connection', outcome: 'unknown' })
    expect(interrupted.atMostOnce).toBe(false)
    await eventually(() => adapter.readiness === 'ready', 'the client has reconnected')
    await run(adapter, INCR, [key])
    return Number(await server.send('GET', key))
  } finally {
    await adapter.close()
    client.destroy()
  }
}

describe('a script whose reply is lost', () => {
  let group: SentinelGroup
  let cluster: TestCluster
  beforeAll(async () => {
    ;[group, cluster] = await Promise.all([
      startSentinelGroup({ proxied: true, noFailover: true }),
      startCluster({ proxied: true, replicas: 0, noFailover: true }),
    ])
  }, TIMEOUT_MS)
  afterAll(async () => {
    await group[Symbol.asyncDispose]()
    await cluster[Symbol.asyncDispose]()
  })

  async function sentinelTarget(): Promise<TargetServer> {
    const server = await group.primary()
    const ports = group.sentinels.map((sentinel) => group.portOf(sentinel))
    return { entry: { kind: 'sentinel', ports, name: PRIMARY_NAME }, server, proxy: group.proxyOf(server) }
  }

  async function clusterTarget(): Promise<TargetServer> {
    const server = await cluster.primaryOf(slotOf('a'))
    return { entry: { kind: 'cluster', port: cluster.port }, server, proxy: cluster.proxyOf(server) }
  }

  it.each(LIBRARIES)(
    'is reported as possibly sent more than once when the cluster client is %s',
    async (library) => {
      const count = await runWithLostReply(library, await clusterTarget())
      // The ioredis cluster client resends on its own.
      expect(count).toBe(library.startsWith('ioredis') ? 5 : 4)
    },
    TIMEOUT_MS,
  )

  it.each(['node-redis 5', 'node-redis 6'] as const)(
    'is not resent when the Sentinel client is %s',
    async (library) => {
      expect(await runWithLostReply(library, await sentinelTarget())).toBe(4)
    },
    TIMEOUT_MS,
  )
})
