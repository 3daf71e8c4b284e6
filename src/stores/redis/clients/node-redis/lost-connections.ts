import { errorMonitor } from 'node:events'
import { onClientEvents } from '../shared/client-events.ts'
import { isCluster, isPool, isSentinel } from './client.ts'
import type { AnyNodeRedis, NodeRedisClient, NodeRedisCluster, NodeRedisSentinel } from './client.ts'

const POOL_EVENTS = [errorMonitor] as const
/** Early releases of version 5 report a node's error as the cluster's. */
const CLUSTER_EVENTS = ['node-error', errorMonitor] as const

/**
 * Calls `listener` when a pool, cluster or Sentinel client has lost a connection to a primary. An error is the only sign
 * of that, and none follows when the connection is back. Returns a function that removes the listener.
 */
export function onPrimaryLost(client: AnyNodeRedis, listener: () => void): () => void {
  if (isPool(client)) return onClientEvents(client, POOL_EVENTS, listener)
  if (isCluster(client)) return onClusterPrimaryLost(client, listener)
  if (!isSentinel(client)) return () => undefined
  const { listeners } = primaryErrorsOf(client)
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

/** The errors of a Sentinel client's connections to its primary, which version 5 does not pass on. */
class PrimaryErrors {
  count: number = 0
  readonly listeners: Set<() => void> = new Set()
  readonly #watched = new WeakSet<NodeRedisClient>()

  /** Call it with each connection that carries a command. */
  watch(primary: NodeRedisClient): void {
    if (this.#watched.has(primary)) return
    this.#watched.add(primary)
    primary.on(errorMonitor, () => {
      this.count += 1
      for (const listener of this.listeners) listener()
    })
  }
}

const errorsBySentinel = new WeakMap<NodeRedisSentinel, PrimaryErrors>()

export function primaryErrorsOf(sentinel: NodeRedisSentinel): PrimaryErrors {
  let errors = errorsBySentinel.get(sentinel)
  if (errors === undefined) errorsBySentinel.set(sentinel, (errors = new PrimaryErrors()))
  return errors
}

/** Reports each loss once, because the client retries a dead node endlessly while the others work. */
function onClusterPrimaryLost(cluster: NodeRedisCluster, listener: () => void): () => void {
  const reportedEpochs = new WeakMap<object, number>()
  return onClientEvents(cluster, CLUSTER_EVENTS, () => {
    for (const { client } of cluster.masters) {
      if (client?.isReady !== false) continue
      const { socketEpoch = 0 } = client
      if (reportedEpochs.get(client) !== socketEpoch) listener()
      reportedEpochs.set(client, socketEpoch)
    }
  })
}
