import { systemClock } from '../../../../util/clock.js'
import type { NodeRedisCluster, NodeRedisNode } from './client.js'
import { OneAttempt } from './send-once.js'
import { slotOf } from '../slot.js'

const AT_MOST_EVERY_MS = 500
const MANY_KEYS = 1_000

const lastAt = new WeakMap<NodeRedisCluster, number>()
const ignore = (): void => undefined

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
