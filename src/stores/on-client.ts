import { isRedisClient } from './redis/clients/detect.js'
import { sqlDriverOf } from './sql/clients/detect.js'
import type { ResolvedHoldfastOptions } from '../options/options.js'
import type { Backend } from '../engine/backend.js'
import { onDatabase } from './sql/backend.js'
import { onRedis } from './redis/backend.js'
import { refuseMisplaced } from '../options/store-options.js'

/** An engine on a client or a pool of the user's, which stays theirs. @throws TypeError for what is none */
export function onClient(client: unknown, settings: ResolvedHoldfastOptions): Backend {
  const driver = isRedisClient(client) ? undefined : sqlDriverOf(client)
  refuseMisplaced(settings, driver === undefined ? 'redis' : 'database')
  return driver === undefined ? onRedis(client, settings) : onDatabase(driver, settings, true)
}
