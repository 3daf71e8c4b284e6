/** Starts a Redis Cluster for tests, using only server commands. */
import type { ClusterBus } from './cluster-bus.ts'
import { eventually, eventuallySlow } from './eventually.ts'
import {
  buildTopology,
  NO_FAILOVER_TIMEOUT_MS,
  type ServerGroup,
  type TopologyOptions,
} from './server-group.ts'
import { Migration } from './migration.ts'
import { freePort } from './ports.ts'
import type { Proxy } from './proxy.ts'
import { killBeforeReplication } from './replicas.ts'
import type { Value } from './resp.ts'
import type { RedisServer } from './server.ts'

const SLOTS = 16_384
/** A primary that is unresponsive for this long is considered failed. */
const NODE_TIMEOUT_MS = 1_500
const FAILOVER_TIMEOUT_MS = 60_000
const ELECTION_RETRY_MS = 6_000

export interface ClusterOptions extends TopologyOptions {
  /** Defaults to 3. */
  readonly primaries?: number | undefined
  /** Replicas per primary. Defaults to 1. */
  readonly replicas?: number | undefined
  /** Relays the messages between the nodes. */
  readonly bus?: ClusterBus | undefined
}

/** Starts a cluster and resolves once every node reports it healthy. */
export function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const { primaries = 3, replicas = 1, bus, ...others } = options
  return buildTopology(others, async (group) => {
    const count = primaries * (1 + replicas)
    const nodes = await Promise.all(Array.from({ length: count }, () => startNode(group, bus)))
    await join(nodes, group, primaries)
    // Raised only after joining, because a long node timeout also slows down node discovery.
    if (options.noFailover === true)
      for (const node of nodes)
        await node.send('CONFIG', 'SET', 'cluster-node-timeout', NO_FAILOVER_TIMEOUT_MS)
    return new TestCluster(group, nodes)
  })
}

async function startNode(group: ServerGroup, bus: ClusterBus | undefined): Promise<RedisServer> {
  // The default bus port (port + 10,000) is not necessarily free.
  const busPort = await freePort()
  const args = [
    ...['--cluster-enabled', 'yes', '--cluster-node-timeout', String(NODE_TIMEOUT_MS)],
    ...['--cluster-port', String(busPort)],
    ...(bus === undefined ? [] : ['--cluster-announce-bus-port', String(await bus.relayTo(busPort))]),
    // A node learns its address from its peers, and a single-node cluster has none.
    ...['--cluster-announce-ip', '127.0.0.1'],
    ...['--cluster-replica-validity-factor', '0', '--repl-diskless-sync-delay', '0'],
  ]
  return group.start({ args }, (port) => ['--cluster-announce-port', String(port)])
}

async function join(nodes: readonly RedisServer[], group: ServerGroup, primaries: number): Promise<void> {
  const [first, ...others] = nodes
  if (first === undefined) throw new Error('a cluster needs nodes')
  const firstSlotOf = (index: number): number => Math.round((index * SLOTS) / primaries)
  for (const [index, node] of nodes.slice(0, primaries).entries())
    await node.send('CLUSTER', 'ADDSLOTSRANGE', firstSlotOf(index), firstSlotOf(index + 1) - 1)
  // If all start at epoch 0, a replica can end up with its primary's epoch. Redis may then undo a TAKEOVER.
  for (const [index, node] of nodes.entries()) await node.send('CLUSTER', 'SET-CONFIG-EPOCH', index + 1)
  for (const node of others) {
    const bus = /@(\d+)/.exec(String(await node.send('CLUSTER', 'NODES')))?.[1] ?? ''
    await first.send('CLUSTER', 'MEET', '127.0.0.1', group.portOf(node), bus)
  }
  const known = `cluster_known_nodes:${String(nodes.length)}`
  await eventuallySlow(() => allNodesReport(nodes, known), 'all nodes have discovered each other')
  for (const [index, node] of nodes.entries())
    if (index >= primaries) await replicate(node, nodes[index % primaries])
  // If full coverage is not required, a node reports `cluster_state:ok` before it knows the other nodes'
  // slots.
  for (const status of [`cluster_slots_ok:${String(SLOTS)}`, 'cluster_state:ok'])
    await eventuallySlow(() => allNodesReport(nodes, status), 'the cluster is healthy')
  const isInSync = async (node: RedisServer): Promise<boolean> =>
    String(await node.send('INFO', 'replication')).includes('master_link_status:up')
  for (const node of nodes.slice(primaries))
    await eventuallySlow(() => isInSync(node), 'the replica is in sync')
  // CLUSTER SLOTS lists a replica only after it has replicated a write.
  for (const node of nodes.slice(0, primaries)) await node.send('FLUSHALL')
  const perSlot = nodes.length / primaries
  const listsAll = async (node: RedisServer): Promise<boolean> =>
    (await slotRows(node)).every((row) => row.length === 2 + perSlot)
  for (const node of nodes) await eventuallySlow(() => listsAll(node), 'CLUSTER SLOTS lists every replica')
}

async function allNodesReport(nodes: readonly RedisServer[], text: string): Promise<boolean> {
  const infos = await Promise.all(nodes.map((node) => node.send('CLUSTER', 'INFO')))
  return infos.every((info) => String(info).includes(text))
}

async function replicate(node: RedisServer, primary: RedisServer | undefined): Promise<void> {
  const id = String(await primary?.send('CLUSTER', 'MYID'))
  // The node may not know the primary yet.
  const tried = () =>
    node.send('CLUSTER', 'REPLICATE', id).then(
      () => true,
      () => false,
    )
  await eventuallySlow(tried, 'CLUSTER REPLICATE succeeds')
}

/** The CLUSTER FAILOVER mode. `agreed` is the default mode, which is coordinated with the primary. */
export type FailoverMode = 'agreed' | 'FORCE' | 'TAKEOVER'

/** A contiguous range of slots and its primary. */
export interface SlotRange {
  readonly from: number
  readonly to: number
  readonly primary: RedisServer
}

/** A running cluster. The first `primaries` entries of `nodes` are the initial primaries. */
export class TestCluster implements AsyncDisposable {
  readonly nodes: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startCluster}. */
  constructor(group: ServerGroup, nodes: readonly RedisServer[]) {
    this.#group = group
    this.nodes = nodes
  }

  /** The port of a responsive node, for use as a seed. */
  get port(): number {
    const node = this.#anyLiveNode()
    return this.portOf(node)
  }

  /** Returns the port that clients use for a node: its proxy's, if it has one. */
  portOf(node: RedisServer): number {
    return this.#group.portOf(node)
  }

  proxyOf(node: RedisServer): Proxy {
    return this.#group.proxyOf(node)
  }

  /** Returns the slot ranges and their primaries, according to a responsive node. */
  async ranges(): Promise<readonly SlotRange[]> {
    const rows = await slotRows(this.#anyLiveNode())
    return rows.flatMap((row) => {
      const [primary] = this.#serversIn(row)
      return primary === undefined ? [] : [{ from: Number(row[0]), to: Number(row[1]), primary }]
    })
  }

  /** Returns the primary of a slot, according to a responsive node. */
  async primaryOf(slot: number): Promise<RedisServer> {
    const [primary] = await this.#nodesServing(slot, this.#anyLiveNode())
    if (primary === undefined) throw new Error(`no node owns slot ${String(slot)}`)
    return primary
  }

  /** Returns the replicas of a slot's primary. */
  async replicasOf(slot: number): Promise<readonly RedisServer[]> {
    return (await this.#nodesServing(slot, this.#anyLiveNode())).slice(1)
  }

  /**
   * Fails a slot's primary over to its replica, and resolves to the new primary once all responsive nodes
   * agree.
   * Do not kill the new primary soon afterwards: in Redis 7.0 a replica may mistake the old election for a
   * new one, which leaves the slots without a primary.
   */
  async failover(slot: number, mode: FailoverMode = 'agreed'): Promise<RedisServer> {
    await this.waitForReplica(slot)
    const [replica] = await this.replicasOf(slot)
    if (replica === undefined) throw new Error(`slot ${String(slot)} has no replica`)
    let requestedAtMs = -Infinity
    const taken = async (): Promise<boolean> => {
      if (await this.#allNodesAgree(slot, ([primary]) => primary === replica)) return true
      // An election fails if the primaries have just voted, and Redis does not retry it.
      if (performance.now() > requestedAtMs + ELECTION_RETRY_MS) {
        requestedAtMs = performance.now()
        await replica.send('CLUSTER', 'FAILOVER', ...(mode === 'agreed' ? [] : [mode]))
      }
      return false
    }
    await eventually(taken, `slot ${String(slot)} has a new primary`, FAILOVER_TIMEOUT_MS)
    return replica
  }

  /** Resolves once a slot's primary has an online replica that every responsive node lists. */
  async waitForReplica(slot: number): Promise<void> {
    const followed = async (): Promise<boolean> =>
      String(await (await this.primaryOf(slot)).send('INFO', 'replication')).includes('state=online') &&
      (await this.#allNodesAgree(slot, (servers) => servers.length > 1))
    await eventuallySlow(followed, `a replica of slot ${String(slot)} is in sync`, FAILOVER_TIMEOUT_MS)
  }

  /** Resolves to the slot's new primary once no responsive node names `before` any more. */
  async waitForNewPrimary(slot: number, before: RedisServer): Promise<RedisServer> {
    const other = ([primary]: readonly RedisServer[]): boolean => primary !== undefined && primary !== before
    await eventually(
      () => this.#allNodesAgree(slot, other),
      `slot ${String(slot)} has a new primary`,
      FAILOVER_TIMEOUT_MS,
    )
    await eventually(() => allNodesReport(this.#running(), 'cluster_state:ok'), 'the cluster is healthy')
    return this.primaryOf(slot)
  }

  /**
   * Runs `write`, then kills the slot's primary before the writes are replicated, and waits for the failover.
   */
  async loseWritesInFailover<T>(slot: number, write: () => Promise<T>): Promise<T> {
    const primary = await this.primaryOf(slot)
    const replicas = await this.replicasOf(slot)
    const result = await killBeforeReplication(primary, replicas, write)
    await this.waitForNewPrimary(slot, primary)
    return result
  }

  /** Starts migrating a slot to another primary, where new keys of the slot are then created. */
  async migrate(slot: number): Promise<Migration> {
    const from = await this.primaryOf(slot)
    const primaries = await this.#primaries()
    const to = primaries.find((node) => node !== from && node.running)
    if (to === undefined) throw new Error('there is no other primary to migrate the slot to')
    const migration = new Migration(primaries, { slot, from, to, port: this.portOf(to) })
    await migration.begin()
    return migration
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#group[Symbol.asyncDispose]()
  }

  #running(): readonly RedisServer[] {
    return this.nodes.filter(({ responsive }) => responsive)
  }

  #anyLiveNode(): RedisServer {
    const [observer] = this.#running()
    if (observer === undefined) throw new Error('no node is running')
    return observer
  }

  async #primaries(): Promise<readonly RedisServer[]> {
    return [...new Set((await this.ranges()).map(({ primary }) => primary))]
  }

  /** Returns the primary of a slot followed by its replicas, according to one node. */
  async #nodesServing(slot: number, observer: RedisServer): Promise<readonly RedisServer[]> {
    const rows = await slotRows(observer)
    const row = rows.find(([from, to]) => Number(from) <= slot && slot <= Number(to))
    return row === undefined ? [] : this.#serversIn(row)
  }

  #serversIn(row: readonly Value[]): readonly RedisServer[] {
    const ports = row.slice(2).map((node) => Number((node as readonly Value[])[1]))
    return ports.flatMap((port) => this.#group.serverAt(port) ?? [])
  }

  async #allNodesAgree(slot: number, holds: (servers: readonly RedisServer[]) => boolean): Promise<boolean> {
    const views = await Promise.all(this.#running().map((node) => this.#nodesServing(slot, node)))
    return views.every(holds)
  }
}

async function slotRows(observer: RedisServer): Promise<readonly (readonly Value[])[]> {
  return (await observer.send('CLUSTER', 'SLOTS')) as readonly (readonly Value[])[]
}
