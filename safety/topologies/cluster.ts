/**
 * A Redis Cluster of three primaries with one replica each. A node rejects commands for slots that it does
 * not own, so the coordinator never reads a lock's state from the wrong node.
 */
import { slotOf } from '../../src/stores/redis/clients/slot.ts'
import { startCluster, type SlotRange, type TestCluster } from '../../test/support/cluster.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { RedisAdmin } from './admin/redis.ts'
import type { Slots } from '../history/events.ts'
import type { Endpoint, Replication } from '../worker/protocol.ts'
import { proxyAddressMap, type Topology, type Routing } from './topology.ts'

const SNAPSHOT_TIMEOUT_MS = 500

export class ClusterTopology implements Topology {
  readonly name = 'cluster'
  readonly replication: Replication | undefined
  readonly servers: TestCluster
  /** When each node last took over in a planned failover. */
  readonly tookOverAt = new Map<RedisServer, number>()
  /** A slot of the primary whose replica was last forced into a full sync. */
  syncingSlot = 0
  readonly #admins: ReadonlyMap<RedisServer, RedisAdmin>

  private constructor(servers: TestCluster, replication: Replication | undefined) {
    this.servers = servers
    this.replication = replication
    this.#admins = new Map(
      servers.nodes.map((node) => [node, new RedisAdmin(node.port, SNAPSHOT_TIMEOUT_MS)]),
    )
  }

  static async open(replication: Replication | undefined): Promise<ClusterTopology> {
    return new ClusterTopology(await startCluster(), replication)
  }

  get targets(): readonly number[] {
    return this.servers.nodes.map(({ port }) => port)
  }

  /** Returns an endpoint that lists all nodes, because some nodes may be down when a worker starts. */
  endpoint(ports: readonly number[]): Endpoint {
    return { kind: 'cluster', ports, map: proxyAddressMap(this.targets, ports) }
  }

  otherMemberPorts(): readonly number[] {
    return []
  }

  async routing(): Promise<Routing | undefined> {
    const ranges = await this.servers.ranges().catch(() => undefined)
    if (ranges === undefined) return undefined
    return {
      adminFor: (spec) => this.#adminAt(ranges, slotOf(spec)),
      isStillValid: () => Promise.resolve(true),
    }
  }

  async primaries(): Promise<readonly RedisAdmin[]> {
    const ranges = await this.servers.ranges()
    const primaries = new Set(ranges.map(({ primary }) => primary))
    return [...primaries].flatMap((primary) => this.#admins.get(primary) ?? [])
  }

  /** The slots of the primary at this port. */
  async slotsOf({ port }: { readonly port: number }): Promise<Slots> {
    const ranges = await this.servers.ranges()
    return ranges.filter(({ primary }) => primary.port === port).map(({ from, to }) => ({ from, to }))
  }

  allAdmins(): readonly RedisAdmin[] {
    return [...this.#admins].filter(([{ running }]) => running).map(([, admin]) => admin)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const admin of this.#admins.values()) admin.close()
    await this.servers[Symbol.asyncDispose]()
  }

  #adminAt(ranges: readonly SlotRange[], slot: number): RedisAdmin | undefined {
    const range = ranges.find(({ from, to }) => from <= slot && slot <= to)
    return range === undefined ? undefined : this.#admins.get(range.primary)
  }
}
