import { advised } from '../engine/redis/clients/shared/advice.js'
import { connectTo } from '../engine/redis/clients/connect.js'
import { openSql } from '../engine/sql/clients/connect.js'
import { UnavailableError } from '../errors.js'
import { isError } from '../util/is-error.js'
import { describe } from '../options/option-checks.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'
import { withoutSecrets } from '../without-secrets.js'
import { PreparedBacking } from './backing.js'
import { inMemory } from './in-memory.js'
import { onDatabase } from './on-database.js'
import { onRedis } from './on-redis.js'
import { reachZooKeeper } from './on-zookeeper.js'
import { refuseMisplaced } from './misplaced.js'

/** A store that answers, and how to leave it if it is not used after all. */
export interface Reached {
  readonly backing: PreparedBacking
  abandon(): Promise<void>
}

const DATABASE = /^(postgres|postgresql|mysql|mariadb):/
const ZOOKEEPER = /^(zookeeper|zk:)/i

/** Finds the store of an address, and waits until it answers. @throws TypeError for a bad address; UnavailableError */
export async function backingAt(url: string, settings: ResolvedHoldfastOptions): Promise<Reached> {
  if (typeof url !== 'string') throw new TypeError(`The address must be a string, but is ${describe(url)}`)
  const nothing = (): Promise<void> => Promise.resolve()
  if (url.startsWith('memory:'))
    return {
      backing: inMemory(
        url.slice('memory:'.length),
        settings.given.has('clock') ? settings.clock : undefined,
      ),
      abandon: nothing,
    }
  const limitMs = Math.max(settings.commandTimeout, settings.unavailableAfter)
  if (DATABASE.test(url)) {
    refuseMisplaced(settings, 'database')
    const driver = await reached(url, openSql(url, limitMs))
    return { backing: new PreparedBacking((own) => onDatabase(driver, own, false)), abandon: nothing }
  }
  if (ZOOKEEPER.test(url)) {
    refuseMisplaced(settings, 'zookeeper')
    return reached(url, reachZooKeeper(url, settings, limitMs))
  }
  refuseMisplaced(settings, 'redis')
  const own = await reached(url, connectTo(url, limitMs))
  const close = (): Promise<void> => own.close()
  return {
    backing: new PreparedBacking((resolved) => ({ ...onRedis(own.client, resolved), lent: false, close })),
    abandon: close,
  }
}

async function reached<T>(url: string, opening: Promise<T>): Promise<T> {
  try {
    return await opening
  } catch (error) {
    if (error instanceof TypeError) throw error
    const reason = advised(isError(error) ? error.message : String(error))
    throw new UnavailableError(`Cannot connect to ${withoutSecrets(url)}: ${reason}`, undefined, {
      outcome: 'not-applied',
      cause: error,
    })
  }
}
