/**
 * A Redis Cluster of three primaries with one replica each. A node rejects slots that it does not own, so
 * snapshots need no routing check.
 */
import { slotOf } from '../src/stores/redis/clients/slot.js'
import { startCluster, type SlotRange, type TestCluster } from '../test/support/cluster.js'
import type { RedisServer } from '../test/support/server.js'
import { Control } from './control.js'
import type { Slots } from './history.js'
import type { Entry, Replication } from './messages.js'
import { mapped, type Shape, type Sight } from './shape.js'

const LOOK_WITHIN_MS = 500

export class ClusterShape implements Shape {
  readonly name = 'cluster'
  readonly replication: Replication | undefined
  readonly servers: TestCluster
  /** When each node last took over in a planned failover. */
  readonly tookOverAt = new Map<RedisServer, number>()
  readonly #controls: ReadonlyMap<RedisServer, Control>

  private constructor(servers: TestCluster, replication: Replication | undefined) {
    this.servers = servers
    this.replication = replication
    this.#controls = new Map(servers.nodes.map((node) => [node, new Control(node.port, LOOK_WITHIN_MS)]))
  }

  static async open(replication: Replication | undefined): Promise<ClusterShape> {
    return new ClusterShape(await startCluster(), replication)
  }

  get targets(): readonly number[] {
    return this.servers.nodes.map(({ port }) => port)
  }

  /** Lists all nodes, because some may be down when a worker starts. */
  entry(ports: readonly number[]): Entry {
    return { kind: 'cluster', ports, map: mapped(this.targets, ports) }
  }

  others(): readonly number[] {
    return []
  }

  async sight(): Promise<Sight | undefined> {
    const ranges = await this.servers.ranges().catch(() => undefined)
    if (ranges === undefined) return undefined
    return {
      controlOf: (thing) => this.#controlAt(ranges, slotOf(thing)),
      stands: () => Promise.resolve(true),
    }
  }

  async primaries(): Promise<readonly Control[]> {
    const ranges = await this.servers.ranges()
    const primaries = new Set(ranges.map(({ primary }) => primary))
    return [...primaries].flatMap((primary) => this.#controls.get(primary) ?? [])
  }

  /** The slots of the primary at this port. */
  async slotsOf({ port }: { readonly port: number }): Promise<Slots> {
    const ranges = await this.servers.ranges()
    return ranges.filter(({ primary }) => primary.port === port).map(({ from, to }) => ({ from, to }))
  }

  everybody(): readonly Control[] {
    return [...this.#controls].filter(([{ running }]) => running).map(([, control]) => control)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const control of this.#controls.values()) control.close()
    await this.servers[Symbol.asyncDispose]()
  }

  #controlAt(ranges: readonly SlotRange[], slot: number): Control | undefined {
    const range = ranges.find(({ from, to }) => from <= slot && slot <= to)
    return range === undefined ? undefined : this.#controls.get(range.primary)
  }
}
