import { parseAddress, type Address } from './address/address.js'
import { removeSecrets } from './address/secrets.js'
import { createPackageLoader } from '../util/client-library.js'
import { warn } from '../diagnostics.js'
import { withAdvice } from './redis/clients/shared/advice.js'
import { connectTo } from './redis/clients/connect.js'
import { isRedisClient } from './redis/clients/detect.js'
import { UnavailableError } from '../errors.js'
import { isError } from '../util/errors.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'
import { PreparedBackend, type Backend, type ConnectedBackend } from '../engine/backend.js'
import type { ZooKeeperFacts } from '../engine/facts.js'
import { memoryBackend } from './memory/backend.js'
import { createRedisBackend } from './redis/backend.js'
import { loadSqliteStore, loadSqlStore, loadZooKeeperStore } from './on-demand.js'
import { rejectInapplicableOptions } from '../options/store-options.js'

const noop = (): Promise<void> => Promise.resolve()

/**
 * Creates the backend for a user-supplied Redis client or SQL pool. Closing the backend leaves the client
 * open.
 * @throws TypeError if the client is not supported, or an option belongs to another store
 */
export function backendForClient(client: unknown, settings: ResolvedHoldfastOptions): Backend {
  const driver = isRedisClient(client) ? undefined : loadSqlStore().sqlDriverOf(client)
  rejectInapplicableOptions(settings, driver === undefined ? 'redis' : 'database')
  return driver === undefined
    ? createRedisBackend(client, settings)
    : loadSqlStore().createSqlBackend(driver, settings, true)
}

/**
 * Connects to the store that an address names.
 * @throws TypeError if the address or an option is invalid
 * @throws UnavailableError if the connection fails. Its message and causes contain no secrets.
 */
export async function connectBackend(
  url: string,
  settings: ResolvedHoldfastOptions,
): Promise<ConnectedBackend> {
  const address = parseAddress(url)
  const hasSchemaOption = settings.database.table.schema !== undefined
  const warnings = address.warnings
    .filter(({ aboutSchema }) => !(hasSchemaOption && aboutSchema === true))
    .map(({ message }) => message)
  for (const message of warnings) warn('HOLDFAST_ADDRESS', `${address.display}: ${message}`)
  try {
    return await openStore(url, address, settings)
  } catch (error) {
    removeSecrets(error, url)
    if (error instanceof TypeError) throw error
    const reason = withAdvice(isError(error) ? error.message : String(error))
    // Include the address warnings in the error message. An ignored parameter is a likely cause of the
    // failure, and applications often hide process warnings.
    const message = [`Cannot connect to ${address.display}: ${reason}`, ...warnings].join('. ')
    throw new UnavailableError(message, undefined, { outcome: 'not-applied', cause: error })
  }
}

/**
 * Collects the doctor's facts without an existing session. Returns undefined if `url` is not a ZooKeeper
 * address.
 * @throws TypeError if the address or an option is invalid
 */
export function collectZooKeeperFacts(
  url: string,
  settings: ResolvedHoldfastOptions,
): Promise<ZooKeeperFacts> | undefined {
  if (parseAddress(url).store !== 'zookeeper') return undefined
  rejectInapplicableOptions(settings, 'zookeeper')
  return loadZooKeeperStore().collectFacts(url, settings)
}

async function openStore(
  url: string,
  address: Address,
  settings: ResolvedHoldfastOptions,
): Promise<ConnectedBackend> {
  const timeoutMs = Math.max(settings.commandTimeout, settings.unavailableAfter)
  switch (address.store) {
    case 'memory': {
      const clock = settings.explicitKeys.has('clock') ? settings.clock : undefined
      return { backend: memoryBackend(address.name, clock), abandon: noop }
    }
    case 'sqlite':
    case 'postgres':
    case 'mysql': {
      rejectInapplicableOptions(settings, 'database')
      const { createSqlBackend } = address.store === 'sqlite' ? loadSqliteStore() : loadSqlStore()
      const driver = await (address.store === 'sqlite'
        ? loadSqliteStore().openSqlite(address, settings, timeoutMs)
        : loadSqlStore().openSql(url, timeoutMs, createPackageLoader(settings.resolveFrom)))
      return {
        backend: new PreparedBackend((resolvedOptions) => createSqlBackend(driver, resolvedOptions, false)),
        abandon: noop,
      }
    }
    case 'zookeeper':
      rejectInapplicableOptions(settings, 'zookeeper')
      return loadZooKeeperStore().connectZooKeeper(url, settings, timeoutMs)
    case 'redis': {
      rejectInapplicableOptions(settings, 'redis')
      const ownedClient = await connectTo(url, timeoutMs, createPackageLoader(settings.resolveFrom))
      const close = (): Promise<void> => ownedClient.close()
      return {
        backend: new PreparedBackend((resolved) => ({
          ...createRedisBackend(ownedClient.client, resolved, false),
          close,
        })),
        abandon: close,
      }
    }
  }
}
