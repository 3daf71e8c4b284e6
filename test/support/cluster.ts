/** A cluster of primaries, each with replicas, made by commands alone. */
import { eventually } from './eventually.js'
import {
  buildTopology,
  NO_FAILOVER_TIMEOUT_MS,
  type ServerGroup,
  type TopologyOptions,
} from './server-group.js'
import { Migration } from './migration.js'
import { freePort } from './ports.js'
import type { Proxy } from './proxy.js'
import { killBeforeReplication } from './replicas.js'
import type { Value } from './resp.js'
import type { RedisServer } from './server.js'

const SLOTS = 16_384
/** After this time without an answer a primary counts as dead. */
const NODE_TIMEOUT_MS = 1_500
const FAILOVER_TIMEOUT_MS = 60_000
const ELECTION_RETRY_MS = 6_000

export interface ClusterOptions extends TopologyOptions {
  /** Omitted: 3. */
  readonly primaries?: number | undefined
  /** For each primary. Omitted: 1. */
  readonly replicas?: number | undefined
}

/** Starts it; resolves when every node says that all is well. */
export function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const { primaries = 3, replicas = 1, ...others } = options
  return buildTopology(others, async (faces) => {
    const count = primaries * (1 + replicas)
    const nodes = await Promise.all(Array.from({ length: count }, () => startNode(faces)))
    await join(nodes, faces, primaries)
    // Not from the beginning: nodes that may be silent for long also get to know each other slowly.
    if (options.noFailover === true)
      for (const node of nodes)
        await node.send('CONFIG', 'SET', 'cluster-node-timeout', NO_FAILOVER_TIMEOUT_MS)
    return new TestCluster(faces, nodes)
  })
}

async function startNode(faces: ServerGroup): Promise<RedisServer> {
  const args = [
    ...['--cluster-enabled', 'yes', '--cluster-node-timeout', String(NODE_TIMEOUT_MS)],
    // The usual bus port, 10 000 above the port, does not exist for every port.
    ...['--cluster-port', String(await freePort())],
    // A node learns its address from others, which one alone does not have.
    ...['--cluster-announce-ip', '127.0.0.1'],
    ...['--cluster-replica-validity-factor', '0', '--repl-diskless-sync-delay', '0'],
  ]
  return faces.start({ args }, (port) => ['--cluster-announce-port', String(port)])
}

async function join(nodes: readonly RedisServer[], faces: ServerGroup, primaries: number): Promise<void> {
  const [first, ...others] = nodes
  if (first === undefined) throw new Error('a cluster needs nodes')
  const beginOf = (place: number): number => Math.round((place * SLOTS) / primaries)
  for (const [place, node] of nodes.slice(0, primaries).entries())
    await node.send('CLUSTER', 'ADDSLOTSRANGE', beginOf(place), beginOf(place + 1) - 1)
  for (const node of others) {
    const bus = /@(\d+)/.exec(String(await node.send('CLUSTER', 'NODES')))?.[1] ?? ''
    await first.send('CLUSTER', 'MEET', '127.0.0.1', faces.portOf(node), bus)
  }
  const known = `cluster_known_nodes:${String(nodes.length)}`
  await eventually(() => allNodesReport(nodes, known), 'nodes that know each other')
  for (const [place, node] of nodes.entries())
    if (place >= primaries) await replicate(node, nodes[place % primaries])
  // Where full coverage is not required, a node calls that a good order before it has heard of the others' slots.
  for (const order of [`cluster_slots_ok:${String(SLOTS)}`, 'cluster_state:ok'])
    await eventually(() => allNodesReport(nodes, order), 'a cluster in good order')
  const inStep = async (node: RedisServer): Promise<boolean> =>
    String(await node.send('INFO', 'replication')).includes('master_link_status:up')
  for (const node of nodes.slice(primaries)) await eventually(() => inStep(node), 'a replica in step')
  // Clients are told of a replica only when it has read something.
  for (const node of nodes.slice(0, primaries)) await node.send('FLUSHALL')
  const perSlot = nodes.length / primaries
  const listsAll = async (node: RedisServer): Promise<boolean> =>
    (await slotRows(node)).every((row) => row.length === 2 + perSlot)
  for (const node of nodes) await eventually(() => listsAll(node), 'replicas that clients are told of')
}

async function allNodesReport(nodes: readonly RedisServer[], text: string): Promise<boolean> {
  const infos = await Promise.all(nodes.map((node) => node.send('CLUSTER', 'INFO')))
  return infos.every((info) => String(info).includes(text))
}

async function replicate(node: RedisServer, primary: RedisServer | undefined): Promise<void> {
  const id = String(await primary?.send('CLUSTER', 'MYID'))
  // The node may not have heard of the primary's slots yet.
  const tried = () =>
    node.send('CLUSTER', 'REPLICATE', id).then(
      () => true,
      () => false,
    )
  await eventually(tried, 'a replica')
}

/** How a replica takes over: in agreement with its primary, without it, or without anybody's consent. */
export type FailoverMode = 'agreed' | 'FORCE' | 'TAKEOVER'

/** Slots one after the other, of one primary. */
export interface SlotRange {
  readonly from: number
  readonly to: number
  readonly primary: RedisServer
}

/** The nodes: the first ones, three unless asked otherwise, were made primaries. */
export class TestCluster implements AsyncDisposable {
  readonly nodes: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startCluster}. */
  constructor(faces: ServerGroup, nodes: readonly RedisServer[]) {
    this.#group = faces
    this.nodes = nodes
  }

  /** What clients connect to first. */
  get port(): number {
    const node = this.#anyLiveNode()
    return this.portOf(node)
  }

  /** What clients connect to for a node. */
  portOf(node: RedisServer): number {
    return this.#group.portOf(node)
  }

  proxyOf(node: RedisServer): Proxy {
    return this.#group.proxyOf(node)
  }

  /** Which primary has which slots, as a node that is up sees it. */
  async ranges(): Promise<readonly SlotRange[]> {
    const rows = await slotRows(this.#anyLiveNode())
    return rows.flatMap((row) => {
      const [primary] = this.#serversIn(row)
      return primary === undefined ? [] : [{ from: Number(row[0]), to: Number(row[1]), primary }]
    })
  }

  /** The primary that has a slot, as a node that is up sees it. */
  async primaryOf(slot: number): Promise<RedisServer> {
    const [primary] = await this.#nodesServing(slot, this.#anyLiveNode())
    if (primary === undefined) throw new Error(`nobody has slot ${String(slot)}`)
    return primary
  }

  /** The replicas of the primary that has a slot. */
  async replicasOf(slot: number): Promise<readonly RedisServer[]> {
    return (await this.#nodesServing(slot, this.#anyLiveNode())).slice(1)
  }

  /**
   * Has a replica take over from the primary of a slot. Resolves when every node that runs agrees, with the new primary.
   * Not shortly before the new one is killed: in Redis 7.0 a replica may then take an old election for a new one, and
   * the slots stay without a primary.
   */
  async failover(slot: number, how: FailoverMode = 'agreed'): Promise<RedisServer> {
    await this.waitForReplica(slot)
    const [replica] = await this.replicasOf(slot)
    if (replica === undefined) throw new Error(`slot ${String(slot)} has no replica`)
    let askedAt = -Infinity
    const taken = async (): Promise<boolean> => {
      if (await this.#allNodesAgree(slot, ([primary]) => primary === replica)) return true
      // An election fails when the primaries have voted a moment ago, and nobody tries again.
      if (performance.now() > askedAt + ELECTION_RETRY_MS) {
        askedAt = performance.now()
        await replica.send('CLUSTER', 'FAILOVER', ...(how === 'agreed' ? [] : [how]))
      }
      return false
    }
    await eventually(taken, `another primary of slot ${String(slot)}`, FAILOVER_TIMEOUT_MS)
    return replica
  }

  /** Resolves when the primary of a slot has a replica that follows, and every node that runs tells clients of it. */
  async waitForReplica(slot: number): Promise<void> {
    const followed = async (): Promise<boolean> =>
      String(await (await this.primaryOf(slot)).send('INFO', 'replication')).includes('state=online') &&
      (await this.#allNodesAgree(slot, (servers) => servers.length > 1))
    await eventually(followed, `a replica of slot ${String(slot)} in step`, FAILOVER_TIMEOUT_MS)
  }

  /** Resolves when every node that runs has another primary for a slot than this. */
  async waitForNewPrimary(slot: number, before: RedisServer): Promise<RedisServer> {
    const other = ([primary]: readonly RedisServer[]): boolean => primary !== undefined && primary !== before
    await eventually(
      () => this.#allNodesAgree(slot, other),
      `another primary of slot ${String(slot)}`,
      FAILOVER_TIMEOUT_MS,
    )
    await eventually(() => allNodesReport(this.#running(), 'cluster_state:ok'), 'a cluster in good order')
    return this.primaryOf(slot)
  }

  /** What `write` writes to a slot is lost: its primary dies before a replica hears of it, and a replica takes over. */
  async loseWritesInFailover<T>(slot: number, write: () => Promise<T>): Promise<T> {
    const primary = await this.primaryOf(slot)
    const replicas = await this.replicasOf(slot)
    const result = await killBeforeReplication(primary, replicas, write)
    await this.waitForNewPrimary(slot, primary)
    return result
  }

  /** Begins to move a slot to another primary: new keys of it are made there. */
  async migrate(slot: number): Promise<Migration> {
    const from = await this.primaryOf(slot)
    const primaries = await this.#primaries()
    const to = primaries.find((node) => node !== from && node.running)
    if (to === undefined) throw new Error('there is nobody to move the slot to')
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
    const [witness] = this.#running()
    if (witness === undefined) throw new Error('no node is running')
    return witness
  }

  async #primaries(): Promise<readonly RedisServer[]> {
    return [...new Set((await this.ranges()).map(({ primary }) => primary))]
  }

  /** The primary of a slot and its replicas, as one node sees it. */
  async #nodesServing(slot: number, witness: RedisServer): Promise<readonly RedisServer[]> {
    const rows = await slotRows(witness)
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

async function slotRows(witness: RedisServer): Promise<readonly (readonly Value[])[]> {
  return (await witness.send('CLUSTER', 'SLOTS')) as readonly (readonly Value[])[]
}
