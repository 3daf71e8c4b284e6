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
  const { keyData, options } = client
  if (typeof keyData !== 'string' || !isObject(options)) return undefined
  const { keyPrefix } = options
  // `keyData` is `host:port/db`. Version 8.9 has only one database, and leaves it out.
  const database = /\/\d+$/.test(keyData) ? keyData : `${keyData}/0`
  return { name: `ioredis-mock ${database}`, keyPrefix: typeof keyPrefix === 'string' ? keyPrefix : '' }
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

/**
 * Refuses any other mock of the module, such as Jest's automatic one or a function that wraps ioredis-mock. Connecting
 * with it would fail with an error that blames the server.
 * @throws TypeError
 */
export function rejectOtherMock(library: unknown): void {
  if (isObject(library) && hasMethods(library, ['AbstractConnector'])) return
  throw new TypeError(
    "The module ioredis has been replaced by a mock that Holdfast cannot use. Pass the address 'memory:', or a client of ioredis-mock",
  )
}

/** A class name would miss subclasses, and could match a wrapper of a real client. A Proxy may throw if a missing member is read. */
function isMock(value: unknown): value is Readonly<Record<string, unknown>> {
  return isObject(value) && 'patternChannels' in value && hasMethods(value, ['_initCommands'])
}
