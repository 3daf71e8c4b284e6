// Recognises ioredis-mock. It cannot run Holdfast's Lua scripts, so a memory store takes the place of its server.
import { hasMethods, isObject } from '../../../../util/objects.ts'
import type { RedisAddress } from '../../../address/redis.ts'

/** Where a mock's locks are kept. Mocks share a store if they share their data. */
export interface MockStore {
  readonly name: string
  readonly keyPrefix?: string
}

/** Returns the store of a client of ioredis-mock, or undefined for any other value. */
export function storeOfMockClient(client: unknown): MockStore | undefined {
  if (!isMock(client)) return undefined
  // `keyData` is `host:port/db`.
  const { keyData, options } = client
  if (typeof keyData !== 'string' || !isObject(options)) return undefined
  const { keyPrefix } = options
  return { name: `ioredis-mock ${keyData}`, keyPrefix: typeof keyPrefix === 'string' ? keyPrefix : '' }
}

/** Returns the store for an address if a test runner has replaced the module ioredis with ioredis-mock. */
export function storeOfMockLibrary(library: unknown, address: RedisAddress): MockStore | undefined {
  if (!isObject(library)) return undefined
  const Redis = library['Redis'] ?? library['default']
  if (!isObject(Redis) || !isMock(Redis['prototype'])) return undefined
  // The mock ignores the database of a URL, and the hosts of a cluster or of Sentinels.
  const { host = 'localhost', port = 6_379 } =
    (address.kind === 'server' ? address.hosts[0] : undefined) ?? {}
  return { name: `ioredis-mock ${host}:${port}/0` }
}

/** A class name would miss subclasses, and could match a wrapper of a real client. */
function isMock(value: unknown): value is Readonly<Record<string, unknown>> {
  return isObject(value) && hasMethods(value, ['_initCommands', '_signalModifiedKey'])
}
