/** The servers of the fleet benchmark. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import pg from 'pg'
import { startPostgres } from '../../test/support/databases/postgres.ts'
import { startRedis } from '../../test/support/server.ts'
import { ensureDatabase } from '../../tools/servers/databases.mjs'
import type { Contender } from '../contenders/index.mjs'
import { median } from './statistics.ts'

/** Holdfast opens up to four, and those of the previous contender may still be closing. */
const CONNECTIONS_PER_PROCESS = 8
const PING_COUNT = 100

export interface FleetServer extends AsyncDisposable {
  readonly url: string
  /** Asks the server, because a library may carry on with fewer connections, only more slowly. */
  hasRefusedConnection(): Promise<boolean>
}

export interface FleetStore {
  readonly name: string
  readonly client: Contender['client']
  start(processes: number): Promise<FleetServer>
  connect(url: string): Promise<{ ping(): Promise<unknown>; close(): Promise<unknown> }>
}

const REDIS: FleetStore = {
  name: 'Redis',
  client: 'ioredis',
  async start() {
    const server = await startRedis()
    return {
      url: server.url,
      hasRefusedConnection: async () =>
        !/^rejected_connections:0\b/m.test(String(await server.send('INFO', 'stats'))),
      [Symbol.asyncDispose]: () => server.stop(),
    }
  },
  async connect(url) {
    const redis = new Redis(url, { lazyConnect: true })
    await redis.connect()
    return { ping: () => redis.ping(), close: () => redis.quit() }
  },
}

const POSTGRES: FleetStore = {
  name: 'PostgreSQL',
  client: 'pg',
  async start(processes) {
    await ensureDatabase('postgres')
    // The log level omits the error that each failed attempt of @verrou/core causes.
    const settings = { max_connections: processes * CONNECTIONS_PER_PROCESS, log_min_messages: 'fatal' }
    const server = await startPostgres({ settings, trust: true })
    const readLog = (): string => readFileSync(join(server.dir, 'server.log'), 'utf8')
    return {
      url: server.url,
      hasRefusedConnection: () => Promise.resolve(readLog().includes('too many clients')),
      [Symbol.asyncDispose]: () => server.stop(),
    }
  },
  async connect(url) {
    const client = new pg.Client(url)
    await client.connect()
    return { ping: () => client.query('SELECT 1'), close: () => client.end() }
  },
}

export const FLEET_STORES: readonly FleetStore[] = [REDIS, POSTGRES]

/** Returns the median time of a trivial command, in ms. */
export async function measureRoundTrip(store: FleetStore, url: string): Promise<number> {
  const connection = await store.connect(url)
  const timesMs: number[] = []
  while (timesMs.length < PING_COUNT) {
    const startedAt = performance.now()
    await connection.ping()
    timesMs.push(performance.now() - startedAt)
  }
  await connection.close()
  return median(timesMs)
}
