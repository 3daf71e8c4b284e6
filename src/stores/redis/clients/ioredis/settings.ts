import type { IoredisClient } from './client.js'
import type { HarmfulClientSetting } from '../adapter.js'

/** The ioredis options that are checked here, most of which `IoredisOptions` omits. */
interface IoredisSettings {
  readonly enableOfflineQueue?: unknown
  readonly commandTimeout?: unknown
  readonly maxRetriesPerRequest?: unknown
  readonly keyPrefix?: unknown
  readonly retryStrategy?: unknown
  readonly clusterRetryStrategy?: unknown
  readonly autoResubscribe?: unknown
}

/**
 * Returns the settings of an ioredis `Redis` or `Cluster` client that are risky for work done under a lock.
 */
export function harmfulIoredisSettings(client: IoredisClient): readonly HarmfulClientSetting[] {
  const cluster = client.isCluster === true
  const options: IoredisSettings = client.options
  const node: IoredisSettings = cluster ? (client.options.redisOptions ?? {}) : options
  const found: HarmfulClientSetting[] = []
  if (options.enableOfflineQueue !== false)
    found.push(harmful('offline-queue', 'enableOfflineQueue: true', 'enableOfflineQueue: false'))
  if (typeof node.commandTimeout !== 'number')
    found.push(harmful('no-timeout', 'commandTimeout: none', 'commandTimeout: 5000'))
  if (node.maxRetriesPerRequest === null)
    found.push(harmful('endless-retries', 'maxRetriesPerRequest: null', 'maxRetriesPerRequest: 1'))
  if (hasPrefix(options.keyPrefix))
    found.push(harmful('key-prefix', `keyPrefix: ${String(options.keyPrefix)}`, "Holdfast's own keyPrefix"))
  const name = cluster ? 'clusterRetryStrategy' : 'retryStrategy'
  if (typeof options[name] !== 'function') found.push(harmful('no-reconnect', `${name}: none`, `a ${name}`))
  if (options.autoResubscribe === false)
    found.push(harmful('no-resubscribe', 'autoResubscribe: false', 'autoResubscribe: true'))
  return found
}

function harmful(
  kind: HarmfulClientSetting['problem'],
  setting: string,
  better: string,
): HarmfulClientSetting {
  return { problem: kind, setting, recommended: better }
}

function hasPrefix(prefix: unknown): boolean {
  return (typeof prefix === 'string' || Buffer.isBuffer(prefix)) && prefix.length > 0
}
