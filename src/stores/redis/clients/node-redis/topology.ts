import { systemClock } from '../../../../util/clock.js'
import { withoutSecrets } from '../../../../util/errors.js'
import type { Primaries } from '../adapter.js'
import { noLink } from '../errors.js'
import { slotOf } from '../slot.js'
import { isCluster, isPool, isSentinel } from './client.js'
import type { AnyNodeRedis, NodeRedisCluster, NodeRedisNode } from './client.js'
import { OneAttempt } from './send-once.js'

const AT_MOST_EVERY_MS = 500
const MANY_KEYS = 1_000

const lastAt = new WeakMap<NodeRedisCluster, number>()
const ignore = (): void => undefined

/** Where keys and channels are, as the client knows. */
export function nodeRedisPrimaries(client: AnyNodeRedis): Primaries {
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
  if (isSentinel(client)) return [addressIn(client.getMasterNode())]
  if (!isCluster(client)) return [addressIn(client.options?.socket ?? {})]
  const primaries = client.masters.map(({ address }) => address)
  return primaries.length === 0 ? [''] : primaries
}

/** Where a client connects to first, for messages. Empty: it does not tell. */
export function entryOf(client: AnyNodeRedis): string {
  if (!isCluster(client) && !isPool(client) && !isSentinel(client))
    return addressIn(client.options?.socket ?? {})
  if (isCluster(client))
    return (client._options?.rootNodes ?? [])
      .map(({ url, socket = {} }) => (url === undefined ? addressIn(socket) : withoutSecrets(url)))
      .join(', ')
  // Only what the library calls them by tells that: `host:port/database-…`.
  const [entry = ''] = /^[^/]+:\d+/.exec(client.identity?.id ?? '') ?? []
  return isSentinel(client) && entry !== '' ? `Sentinels ${entry}` : entry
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
  if (node === undefined || node.client?.isReady === false) throw noLink(address)
  return (await cluster.nodeClient(node)).sendCommand(args, { typeMapping: undefined })
}

function addressIn(node: unknown): string {
  if (typeof node !== 'object' || node === null) return ''
  const { host, port, path } = node as Readonly<Record<string, unknown>>
  if (typeof path === 'string') return path
  const at = typeof port === 'number' || typeof port === 'string' ? port : 6_379
  return `${typeof host === 'string' ? host : 'localhost'}:${String(at)}`
}

/**
 * Makes a cluster client ask again which node has which slots, by way of a node that answers. Version 5 never does so by
 * itself while a primary is dead (its commands wait for that one), version 6 after five seconds.
 */
export function refreshTopology(cluster: NodeRedisCluster): void {
  const nowMs = systemClock.now()
  if (nowMs - (lastAt.get(cluster) ?? -Infinity) < AT_MOST_EVERY_MS) return
  lastAt.set(cluster, nowMs)
  const alive = cluster.masters.find(({ client }) => client?.isReady === true)
  if (alive?.client === undefined || !cluster.isOpen) return
  const asked = cluster._slots?.rediscover?.(alive.client) ?? provokeMoved(cluster, alive)
  asked.catch(ignore)
}

/** A node that is asked for a key of another one answers MOVED, and then the client asks by itself. */
async function provokeMoved(cluster: NodeRedisCluster, alive: NodeRedisNode): Promise<void> {
  const own = keyWhere(cluster, (master) => master === alive)
  const foreign = keyWhere(cluster, (master) => master !== alive)
  if (own === undefined || foreign === undefined) return
  await cluster.sendCommand(own, false, ['PTTL', foreign], new OneAttempt().options)
}

function keyWhere(
  { slots }: NodeRedisCluster,
  fits: (master: NodeRedisNode | undefined) => boolean,
): string | undefined {
  for (let key = 0; key < MANY_KEYS; key++) if (fits(slots[slotOf(String(key))]?.master)) return String(key)
  return undefined
}
