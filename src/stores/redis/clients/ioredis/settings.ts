import type { IoredisClient } from './client.ts'
import type { HarmfulClientSetting } from '../adapter.ts'

/**
 * The ioredis options that are checked for harmful values. Most of them are not declared in `IoredisOptions`.
 */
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
 * Returns the settings of an ioredis client that make locking less safe or reliable, such as an offline queue
 * or a missing command timeout.
 */
export function harmfulIoredisSettings(client: IoredisClient): readonly HarmfulClientSetting[] {
  const cluster = client.isCluster === true
  const options: IoredisSettings = client.options
  const nodeSettings: IoredisSettings = cluster ? (client.options.redisOptions ?? {}) : options
  const harmfulSettings: HarmfulClientSetting[] = []
  const report = (problem: HarmfulClientSetting['problem'], setting: string, recommended: string): number =>
    harmfulSettings.push({ problem, setting, recommended })
  // With even one retry, ioredis resends an unanswered command when it reconnects, also after its timeout.
  const noQueue = `enableOfflineQueue: false${cluster ? '' : ' and maxRetriesPerRequest: 0'}`
  if (options.enableOfflineQueue !== false) report('offline-queue', 'enableOfflineQueue: true', noQueue)
  if (typeof nodeSettings.commandTimeout !== 'number')
    report('no-timeout', 'commandTimeout: none', 'commandTimeout: 5000')
  if (nodeSettings.maxRetriesPerRequest === null)
    report('endless-retries', 'maxRetriesPerRequest: null', 'maxRetriesPerRequest: 0')
  if (hasPrefix(options.keyPrefix))
    report('key-prefix', `keyPrefix: ${String(options.keyPrefix)}`, "Holdfast's own keyPrefix")
  const name = cluster ? 'clusterRetryStrategy' : 'retryStrategy'
  if (typeof options[name] !== 'function') report('no-reconnect', `${name}: none`, `a ${name}`)
  if (options.autoResubscribe === false)
    report('no-resubscribe', 'autoResubscribe: false', 'autoResubscribe: true')
  return harmfulSettings
}

function hasPrefix(prefix: unknown): boolean {
  return (typeof prefix === 'string' || Buffer.isBuffer(prefix)) && prefix.length > 0
}
