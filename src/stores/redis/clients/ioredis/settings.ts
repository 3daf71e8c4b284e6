import type { IoredisClient } from './client.js'
import type { ClientSetting } from '../adapter.js'

/** The settings that matter to work under locks. Private to no one, but our structural types name only what adapters use. */
interface Settings {
  readonly enableOfflineQueue?: unknown
  readonly commandTimeout?: unknown
  readonly maxRetriesPerRequest?: unknown
  readonly keyPrefix?: unknown
  readonly retryStrategy?: unknown
  readonly clusterRetryStrategy?: unknown
  readonly autoResubscribe?: unknown
}

/** Settings of a client of ioredis, `Redis` or `Cluster`, that hurt work under locks. */
export function ioredisSettings(client: IoredisClient): readonly ClientSetting[] {
  const cluster = client.isCluster === true
  const own: Settings = client.options
  const node: Settings = cluster ? (client.options.redisOptions ?? {}) : own
  const found: ClientSetting[] = []
  if (own.enableOfflineQueue !== false)
    found.push(hurt('offline-queue', 'enableOfflineQueue: true', 'enableOfflineQueue: false'))
  if (typeof node.commandTimeout !== 'number')
    found.push(hurt('no-timeout', 'commandTimeout: none', 'commandTimeout: 5000'))
  if (node.maxRetriesPerRequest === null)
    found.push(hurt('endless-retries', 'maxRetriesPerRequest: null', 'maxRetriesPerRequest: 1'))
  if (hasPrefix(own.keyPrefix))
    found.push(hurt('key-prefix', `keyPrefix: ${String(own.keyPrefix)}`, "Holdfast's own keyPrefix"))
  const name = cluster ? 'clusterRetryStrategy' : 'retryStrategy'
  if (typeof own[name] !== 'function') found.push(hurt('no-reconnect', `${name}: none`, `a ${name}`))
  if (own.autoResubscribe === false)
    found.push(hurt('no-resubscribe', 'autoResubscribe: false', 'autoResubscribe: true'))
  return found
}

function hurt(kind: ClientSetting['hurt'], setting: string, better: string): ClientSetting {
  return { hurt: kind, setting, better }
}

function hasPrefix(prefix: unknown): boolean {
  return (typeof prefix === 'string' || Buffer.isBuffer(prefix)) && prefix.length > 0
}
