/** A primary with two replicas, and three Sentinels that watch over them. */
import { eventually } from './eventually.js'
import {
  buildTopology,
  NO_FAILOVER_TIMEOUT_MS,
  type ServerGroup,
  type TopologyOptions,
} from './server-group.js'
import type { Proxy } from './proxy.js'
import { killBeforeReplication, waitForReplicas, startPrimaryWithReplicas } from './replicas.js'
import type { RedisServer } from './server.js'

/** The name by which clients ask for the primary. */
export const PRIMARY_NAME = 'orders'
/** After this time without an answer the primary counts as dead. */
const DOWN_AFTER_MS = 1_000
const REPLICAS = 2
/** A switch takes some seconds, and is refused for a while after the last one. */
const FAILOVER_TIMEOUT_MS = 60_000

/** Starts them, and resolves when every Sentinel knows of the others and of both replicas. */
export function startSentinelGroup(options: TopologyOptions = {}): Promise<SentinelGroup> {
  return buildTopology(options, async (faces) => {
    const [primary, replicas] = await startPrimaryWithReplicas(faces, REPLICAS)
    const { password } = options.access ?? {}
    const config = [
      `sentinel monitor ${PRIMARY_NAME} 127.0.0.1 ${String(faces.portOf(primary))} 2`,
      `sentinel down-after-milliseconds ${PRIMARY_NAME} ${String(DOWN_AFTER_MS)}`,
      `sentinel failover-timeout ${PRIMARY_NAME} 6000`,
      `sentinel parallel-syncs ${PRIMARY_NAME} ${String(REPLICAS)}`,
      ...(password === undefined ? [] : [`sentinel auth-pass ${PRIMARY_NAME} "${password}"`]),
    ]
    const announce = (port: number): string[] => [
      'sentinel announce-ip 127.0.0.1',
      `sentinel announce-port ${String(port)}`,
    ]
    const sentinels = await Promise.all([1, 2, 3].map(() => faces.start({ sentinel: config }, announce)))
    for (const sentinel of sentinels) {
      await eventually(() => hasDiscoveredAll(sentinel), 'Sentinels that know each other')
      if (options.noFailover === true)
        await sentinel.send(
          'SENTINEL',
          'SET',
          PRIMARY_NAME,
          'down-after-milliseconds',
          NO_FAILOVER_TIMEOUT_MS,
        )
    }
    return new SentinelGroup(faces, [primary, ...replicas], sentinels)
  })
}

async function hasDiscoveredAll(sentinel: RedisServer): Promise<boolean> {
  const words = (await sentinel.send('SENTINEL', 'MASTER', PRIMARY_NAME)) as readonly string[]
  const fact = (name: string): string | undefined => words[words.indexOf(name) + 1]
  return fact('num-slaves') === String(REPLICAS) && fact('num-other-sentinels') === '2'
}

/** The servers. */
export class SentinelGroup implements AsyncDisposable {
  /** The first one was the primary at the beginning. */
  readonly data: readonly RedisServer[]
  readonly sentinels: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startSentinelGroup}. */
  constructor(faces: ServerGroup, data: readonly RedisServer[], sentinels: readonly RedisServer[]) {
    this.#group = faces
    this.data = data
    this.sentinels = sentinels
  }

  /** What clients connect to for a server. */
  portOf(server: RedisServer): number {
    return this.#group.portOf(server)
  }

  proxyOf(server: RedisServer): Proxy {
    return this.#group.proxyOf(server)
  }

  /** The primary as the Sentinels see it. */
  async primary(): Promise<RedisServer> {
    const witness = this.sentinels.find(({ running }) => running)
    const words = await witness?.send('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', PRIMARY_NAME)
    const primary = this.#group.serverAt(Number((words as readonly string[])[1]))
    if (primary === undefined) throw new Error('the Sentinels know of no primary')
    return primary
  }

  /**
   * Has the Sentinels make another one the primary while this one lives. Resolves when the old one follows: until then
   * it takes writes that are thrown away.
   */
  async failover(): Promise<RedisServer> {
    const before = await this.primary()
    const switched = async (): Promise<boolean> => {
      await this.sentinels[0]?.send('SENTINEL', 'FAILOVER', PRIMARY_NAME).catch(() => undefined)
      return (await this.primary()) !== before
    }
    await eventually(switched, 'another primary', FAILOVER_TIMEOUT_MS)
    await this.waitForDemotion(before)
    return this.primary()
  }

  /** Resolves when a server that was the primary follows another one. */
  async waitForDemotion(before: RedisServer): Promise<void> {
    // The Sentinels end its connections, ours too.
    const info = (): Promise<unknown> => before.send('INFO', 'replication').catch(() => '')
    const says = async (): Promise<boolean> => String(await info()).includes('master_link_status:up')
    await eventually(says, 'the old primary following the new one', FAILOVER_TIMEOUT_MS)
  }

  /** Resolves when the Sentinels have made another one the primary than this, and it is followed. */
  async waitForNewPrimary(before: RedisServer): Promise<RedisServer> {
    await eventually(async () => (await this.primary()) !== before, 'another primary', FAILOVER_TIMEOUT_MS)
    const primary = await this.primary()
    const followers = this.data.filter((server) => server.running && server !== primary && server !== before)
    await waitForReplicas(primary, followers.length)
    return primary
  }

  /** What `write` writes is lost: the primary dies before a replica hears of it, and a replica takes over. */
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
