import { systemClock } from '../../../../util/clock.js'
import { withoutSecrets } from '../../../../util/errors.js'
import type { PrimaryLocator } from '../adapter.js'
import { noConnection } from '../errors.js'
import { slotOf } from '../slot.js'
import { isCluster, isPool, isSentinel } from './client.js'
import type { AnyNodeRedis, NodeRedisCluster, NodeRedisNode } from './client.js'
import { SingleAttempt } from './send-once.js'

const MIN_REFRESH_INTERVAL_MS = 500
const MAX_CANDIDATE_KEYS = 1_000

const lastRefreshAtMs = new WeakMap<NodeRedisCluster, number>()
const ignore = (): void => undefined

/** Where keys and channels are, as the client knows. */
export function nodeRedisPrimaryLocator(client: AnyNodeRedis): PrimaryLocator {
  return {
    addressOf: (key) => addressOf(client, key),
    refresh: () => {
      if (isCluster(client)) refreshTopology(client)
    },
  }
}

/** The address of the primary that has a key, in a cluster; empty anywhere else. */
export function addressOf(client: AnyNodeRedis, key: string): string {
  return isCluster(client) ? (client.slots[slotOf(key)]?.master.address ?? '') : ''
}

/** The addresses of a cluster's primaries; anywhere else where the client is connected to. Empty: it does not tell. */
export function primariesOf(client: AnyNodeRedis): readonly string[] {
  if (isPool(client)) return ['']
  if (isSentinel(client)) return [formatNode(client.getMasterNode())]
  if (!isCluster(client)) return [formatNode(client.options?.socket ?? {})]
  const primaries = client.masters.map(({ address }) => address)
  return primaries.length === 0 ? [''] : primaries
}

/** Where a client connects to first, for messages. Empty: it does not tell. */
export function seedAddressOf(client: AnyNodeRedis): string {
  if (!isCluster(client) && !isPool(client) && !isSentinel(client))
    return formatNode(client.options?.socket ?? {})
  if (isCluster(client))
    return (client._options?.rootNodes ?? [])
      .map(({ url, socket = {} }) => (url === undefined ? formatNode(socket) : withoutSecrets(url)))
      .join(', ')
  // Only what the library calls them by tells that: `host:port/database-…`.
  const [address = ''] = /^[^/]+:\d+/.exec(client.identity?.id ?? '') ?? []
  return isSentinel(client) && address !== '' ? `Sentinels ${address}` : address
}

/**
 * Sends a command to one primary of a cluster, if there is a link to it. By itself version 6 sends some commands, INFO
 * among them, to nodes of its own choice, whatever key is given.
 */
export async function sendTo(
  cluster: NodeRedisCluster,
  address: string,
  args: readonly string[],
): Promise<unknown> {
  const node = cluster.nodeByAddress.get(address)
  if (node === undefined || node.client?.isReady === false) throw noConnection(address)
  return (await cluster.nodeClient(node)).sendCommand(args, { typeMapping: undefined })
}

function formatNode(node: unknown): string {
  if (typeof node !== 'object' || node === null) return ''
  const { host, port, path } = node as Readonly<Record<string, unknown>>
  if (typeof path === 'string') return path
  const portOrDefault = typeof port === 'number' || typeof port === 'string' ? port : 6_379
  return `${typeof host === 'string' ? host : 'localhost'}:${String(portOrDefault)}`
}

/**
 * Makes a cluster client ask again which node has which slots, by way of a node that answers. Version 5 never does so by
 * itself while a primary is dead (its commands wait for that one), version 6 after five seconds.
 */
export function refreshTopology(cluster: NodeRedisCluster): void {
  const nowMs = systemClock.now()
  if (nowMs - (lastRefreshAtMs.get(cluster) ?? -Infinity) < MIN_REFRESH_INTERVAL_MS) return
  lastRefreshAtMs.set(cluster, nowMs)
  const alive = cluster.masters.find(({ client }) => client?.isReady === true)
  if (alive?.client === undefined || !cluster.isOpen) return
  const refreshing = cluster._slots?.rediscover?.(alive.client) ?? provokeMoved(cluster, alive)
  refreshing.catch(ignore)
}

/** A node that is asked for a key of another one answers MOVED, and then the client asks by itself. */
async function provokeMoved(cluster: NodeRedisCluster, alive: NodeRedisNode): Promise<void> {
  const keyOnNode = findKey(cluster, (master) => master === alive)
  const keyElsewhere = findKey(cluster, (master) => master !== alive)
  if (keyOnNode === undefined || keyElsewhere === undefined) return
  await cluster.sendCommand(keyOnNode, false, ['PTTL', keyElsewhere], new SingleAttempt().options)
}

function findKey(
  { slots }: NodeRedisCluster,
  matches: (master: NodeRedisNode | undefined) => boolean,
): string | undefined {
  for (let key = 0; key < MAX_CANDIDATE_KEYS; key++)
    if (matches(slots[slotOf(String(key))]?.master)) return String(key)
  return undefined
}
