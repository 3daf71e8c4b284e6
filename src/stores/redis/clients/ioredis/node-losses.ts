import type { IoredisClient } from './client.ts'

/** The listeners of each cluster client. The listeners on the client itself are added once, and stay. */
const listenersByCluster = new WeakMap<IoredisClient, Set<() => void>>()

/**
 * Calls `listener` when a cluster client loses a working connection to a node. ioredis reopens it only for the next
 * command. Its attempts to reach a dead node do not count. Returns a function that removes the listener.
 */
export function onNodeLost(cluster: IoredisClient, listener: () => void): () => void {
  const listeners = listenersByCluster.get(cluster) ?? watchNodes(cluster)
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

function watchNodes(cluster: IoredisClient): Set<() => void> {
  const listeners = new Set<() => void>()
  listenersByCluster.set(cluster, listeners)
  forEveryNode(cluster, (node) => {
    let wasReady = node.status === 'ready'
    node.on('ready', () => (wasReady = true))
    node.on('close', () => {
      if (wasReady && cluster.manuallyClosing !== true) for (const listener of listeners) listener()
      wasReady = false
    })
  })
  return listeners
}

/** Calls `visit` with the client of each present and future node. */
export function forEveryNode(cluster: IoredisClient, visit: (node: IoredisClient) => void): void {
  for (const node of cluster.nodes?.() ?? []) visit(node)
  cluster.on('+node', visit)
}
