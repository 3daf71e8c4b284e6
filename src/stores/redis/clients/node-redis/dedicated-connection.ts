import { serverNameOf } from '../../../address/tls-options.js'
import { hostAndPort } from '../replies.js'
import { isCluster, isPool, isSentinel, type AnyNodeRedis } from './client.js'
import type { NodeRedisClient, NodeRedisCluster, NodeRedisNode, NodeRedisSentinel } from './client.js'
import { AdapterError } from '../adapter.js'

/**
 * Settings that would not do for a connection of our own. With notices of maintenance the client would change its connection
 * without a word: nothing is subscribed on the new one, and WAIT counts replicas there that have confirmed nothing.
 */
const OVERRIDES = {
  commandsQueueMaxLength: undefined,
  clientSideCache: undefined,
  emitInvalidate: false,
  maintNotifications: 'disabled',
}

/**
 * A connection of our own with the user's settings, not connected yet, which does not keep the process alive and never
 * reconnects: to the primary, in a cluster to any, unless a server is asked for.
 */
export async function duplicateClient(source: AnyNodeRedis, address = ''): Promise<NodeRedisClient> {
  const original = await clientToDuplicate(source, address === '' ? undefined : address)
  // A URL would win over the address.
  const target = address === '' ? {} : { url: undefined }
  const client = original.duplicate({
    ...OVERRIDES,
    ...target,
    socket: socketOptionsFor(source, original, address),
  })
  client.unref()
  return client
}

/** The client whose settings a connection of our own follows. In a cluster any primary, unless one is asked for. */
async function clientToDuplicate(
  source: AnyNodeRedis,
  address: string | undefined,
): Promise<NodeRedisClient> {
  if (isCluster(source)) return source.nodeClient(nodeOf(source, address))
  if (isSentinel(source)) return sentinelPrimaryClient(source)
  return isPool(source) ? source.execute((client) => client.duplicate({})) : source
}

function nodeOf({ masters, nodeByAddress }: NodeRedisCluster, address: string | undefined): NodeRedisNode {
  const known = address === undefined ? undefined : nodeByAddress.get(address)
  const node = known ?? masters[Math.floor(Math.random() * masters.length)]
  if (node === undefined) throw new Error('No node of the cluster is known yet')
  return node
}

/** Asks the Sentinels anew, where the connection to the primary is gone. */
async function sentinelPrimaryClient(sentinel: NodeRedisSentinel): Promise<NodeRedisClient> {
  if (sentinel._execute === undefined)
    throw new AdapterError(SENTINEL_HINT, { kind: 'refused', outcome: 'not-applied' })
  // Wrapped: what a task resolves with must not be taken for a promise.
  const { client } = await sentinel._execute(false, (primary) => Promise.resolve({ client: primary }))
  return client
}

const SENTINEL_HINT =
  'This Sentinel client of node-redis has no connection to copy; give Holdfast a client for messages'

/** How a connection of our own gets where the original is, or to a server that the client has no link to. It never reconnects by itself. */
function socketOptionsFor(source: AnyNodeRedis, original: NodeRedisClient, address: string): object {
  const socket = { ...original.options?.socket, reconnectStrategy: false }
  if (address === '' || (isCluster(source) && source.nodeByAddress.has(address))) return socket
  const target = hostAndPort(address)
  // Another node's name for SNI would also be the name that the certificate is checked against.
  const hasDerivedServerName =
    isCluster(source) &&
    'servername' in socket &&
    socket.servername === serverNameOf(String(Reflect.get(socket, 'host')))
  return { ...socket, ...target, ...(hasDerivedServerName && { servername: serverNameOf(target.host) }) }
}
