import { isBeforeVersion5, isCluster, isPool, isSentinel, type AnyNodeRedis } from './client.js'
import type { HarmfulClientSetting } from '../adapter.js'

/** The node-redis options that are checked here. */
interface NodeRedisSettings {
  readonly disableOfflineQueue?: unknown
  readonly commandOptions?: { readonly timeout?: unknown } | undefined
  readonly socket?: { readonly reconnectStrategy?: unknown; readonly socketTimeout?: unknown } | undefined
}

/**
 * Returns the settings of a node-redis client that are risky for work done under a lock. Pools, Sentinel
 * clients and node-redis 5.0's cluster client hide their settings, so the result says that they are unknown.
 */
export function harmfulNodeRedisSettings(
  client: AnyNodeRedis,
  keyPrefix: string,
): readonly HarmfulClientSetting[] {
  const harmfulSettings: HarmfulClientSetting[] = []
  const prefixSetting = { problem: 'key-prefix', setting: `keyPrefix: ${keyPrefix}` } as const
  if (keyPrefix !== '') harmfulSettings.push({ ...prefixSetting, recommended: "Holdfast's own keyPrefix" })
  const settings = settingsOf(client)
  if (settings === undefined) return [...harmfulSettings, UNKNOWN_SETTINGS]
  const { disableOfflineQueue, commandOptions, socket } = settings
  if (disableOfflineQueue !== true) harmfulSettings.push(OFFLINE_QUEUE_SETTING)
  const hasTimeout = commandOptions?.timeout !== undefined || socket?.socketTimeout !== undefined
  // Version 4 has no timeout to recommend.
  if (!hasTimeout && !isBeforeVersion5(client)) harmfulSettings.push(NO_TIMEOUT_SETTING)
  if (socket?.reconnectStrategy === false) harmfulSettings.push(NO_RECONNECT_SETTING)
  return harmfulSettings
}

const OFFLINE_QUEUE_SETTING: HarmfulClientSetting = {
  problem: 'offline-queue',
  setting: 'disableOfflineQueue: false',
  recommended: 'disableOfflineQueue: true',
}
const NO_TIMEOUT_SETTING: HarmfulClientSetting = {
  problem: 'no-timeout',
  setting: 'commandOptions.timeout: none',
  recommended: 'commandOptions: { timeout: 5000 }',
}
const NO_RECONNECT_SETTING: HarmfulClientSetting = {
  problem: 'no-reconnect',
  setting: 'socket.reconnectStrategy: false',
  recommended: 'the default socket.reconnectStrategy',
}

const UNKNOWN_SETTINGS: HarmfulClientSetting = {
  problem: 'untold',
  setting:
    'settings that cannot be read, because the client is a pool, uses Sentinel or is an old cluster client',
  recommended:
    'disableOfflineQueue: true and commandOptions: { timeout: 5000 }, and leave socket.reconnectStrategy as it is',
}

function settingsOf(client: AnyNodeRedis): NodeRedisSettings | undefined {
  if (isPool(client) || isSentinel(client)) return undefined
  if (!isCluster(client)) return client.options ?? {}
  if (client._options === undefined) return undefined
  const { defaults, commandOptions } = client._options
  return { ...defaults, ...(commandOptions && { commandOptions }) }
}
