/** A primary with two replicas, monitored by three Sentinels. */
import { eventually, eventuallySlow } from './eventually.ts'
import {
  buildTopology,
  NO_FAILOVER_TIMEOUT_MS,
  type ServerGroup,
  type TopologyOptions,
} from './server-group.ts'
import type { Proxy } from './proxy.ts'
import { killBeforeReplication, waitForReplicas, startPrimaryWithReplicas } from './replicas.ts'
import type { RedisServer } from './server.ts'

/** The master name under which the Sentinels monitor the primary. */
export const PRIMARY_NAME = 'orders'
/** A primary that is unresponsive for this long is considered down. */
const DOWN_AFTER_MS = 1_000
const REPLICAS = 2
/** A failover takes several seconds, and Sentinel refuses another one for a while afterwards. */
const FAILOVER_TIMEOUT_MS = 60_000

/** Starts the servers and resolves once every Sentinel has discovered its peers and both replicas. */
export function startSentinelGroup(options: TopologyOptions = {}): Promise<SentinelGroup> {
  return buildTopology(options, async (group) => {
    const [primary, replicas] = await startPrimaryWithReplicas(group, REPLICAS)
    const { password } = options.access ?? {}
    const config = [
      `sentinel monitor ${PRIMARY_NAME} 127.0.0.1 ${String(group.portOf(primary))} 2`,
      `sentinel down-after-milliseconds ${PRIMARY_NAME} ${String(DOWN_AFTER_MS)}`,
      `sentinel failover-timeout ${PRIMARY_NAME} 6000`,
      `sentinel parallel-syncs ${PRIMARY_NAME} ${String(REPLICAS)}`,
      ...(password === undefined ? [] : [`sentinel auth-pass ${PRIMARY_NAME} "${password}"`]),
    ]
    const announce = (port: number): string[] => [
      'sentinel announce-ip 127.0.0.1',
      `sentinel announce-port ${String(port)}`,
    ]
    const sentinels = await Promise.all([1, 2, 3].map(() => group.start({ sentinel: config }, announce)))
    for (const sentinel of sentinels) {
      await eventuallySlow(
        () => hasDiscoveredAll(sentinel),
        'the Sentinel has discovered its peers and the replicas',
      )
      if (options.noFailover === true)
        await sentinel.send(
          'SENTINEL',
          'SET',
          PRIMARY_NAME,
          'down-after-milliseconds',
          NO_FAILOVER_TIMEOUT_MS,
        )
    }
    return new SentinelGroup(group, [primary, ...replicas], sentinels)
  })
}

async function hasDiscoveredAll(sentinel: RedisServer): Promise<boolean> {
  const fields = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  const field = (name: string): string | undefined => fields[fields.indexOf(name) + 1]
  return field('num-slaves') === String(REPLICAS) && field('num-other-sentinels') === '2'
}

/** Data servers and the Sentinels that monitor them. */
export class SentinelGroup implements AsyncDisposable {
  /** The data servers. The first is the initial primary. */
  readonly data: readonly RedisServer[]
  readonly sentinels: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startSentinelGroup}. */
  constructor(group: ServerGroup, data: readonly RedisServer[], sentinels: readonly RedisServer[]) {
    this.#group = group
    this.data = data
    this.sentinels = sentinels
  }

  /** Returns the port that clients use for a server: its proxy's, if it has one. */
  portOf(server: RedisServer): number {
    return this.#group.portOf(server)
  }

  proxyOf(server: RedisServer): Proxy {
    return this.#group.proxyOf(server)
  }

  /** Returns the primary according to the Sentinels. */
  async primary(): Promise<RedisServer> {
    const observer = this.sentinels.find(({ running }) => running)
    const fields = await observer?.send('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', PRIMARY_NAME)
    const primary = this.#group.serverAt(Number((fields as readonly string[])[1]))
    if (primary === undefined) throw new Error('the Sentinels know of no primary')
    return primary
  }

  /**
   * Triggers a failover while the primary is alive. Resolves once the old primary is a replica, because until
   * then it accepts writes that are later discarded.
   */
  async failover(): Promise<RedisServer> {
    const before = await this.primary()
    await this.replacePrimary(before)
    await this.waitForDemotion(before)
    return this.primary()
  }

  /** Triggers a failover, and resolves once the Sentinels name another primary than `before`. */
  async replacePrimary(before: RedisServer): Promise<void> {
    const switched = async (): Promise<boolean> => {
      await this.sentinels[0]?.send('SENTINEL', 'FAILOVER', PRIMARY_NAME).catch(() => undefined)
      return (await this.primary()) !== before
    }
    await eventually(switched, 'the Sentinels name a new primary', FAILOVER_TIMEOUT_MS)
  }

  /** Resolves once a former primary replicates the new one. */
  async waitForDemotion(before: RedisServer): Promise<void> {
    // Sentinel closes all client connections of a server that it demotes, including this one.
    const info = (): Promise<unknown> => before.send('INFO', 'replication').catch(() => '')
    const isReplicating = async (): Promise<boolean> => String(await info()).includes('master_link_status:up')
    await eventuallySlow(isReplicating, 'the old primary replicates the new one', FAILOVER_TIMEOUT_MS)
  }

  /**
   * Resolves to the new primary once the Sentinels have replaced `before` and the other replicas are in sync.
   */
  async waitForNewPrimary(before: RedisServer): Promise<RedisServer> {
    await eventually(
      async () => (await this.primary()) !== before,
      'the Sentinels name a new primary',
      FAILOVER_TIMEOUT_MS,
    )
    const primary = await this.primary()
    const followers = this.data.filter((server) => server.running && server !== primary && server !== before)
    await waitForReplicas(primary, followers.length)
    return primary
  }

  /** Runs `write`, then kills the primary before the writes are replicated, and waits for the failover. */
  async loseWritesInFailover<T>(write: () => Promise<T>): Promise<T> {
    const primary = await this.primary()
    const replicas = this.data.filter((server) => server.running && server !== primary)
    const result = await killBeforeReplication(primary, replicas, write)
    await this.waitForNewPrimary(primary)
    return result
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#group[Symbol.asyncDispose]()
  }
}
