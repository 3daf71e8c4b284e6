/** Creates a worker's clients. They reconnect quickly and indefinitely, and otherwise use their defaults. */
import { Cluster, Redis } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import { createPool } from 'mysql2'
import pg from 'pg'
import postgres from 'postgres'
import { GLIDE_TIMEOUT_MS, type ClientName, type Endpoint } from './protocol.js'

export interface Connection {
  readonly client: object
  close(): void
}

const HOST = '127.0.0.1'

/** An endpoint that is reached through a user-supplied client. */
export type ClientEndpoint = Exclude<Endpoint, { readonly kind: 'address' }>

type RedisEndpoint = Exclude<Endpoint, { readonly kind: 'database' | 'address' }>

/** Connects a client. Workers with a SQL client use ioredis for the Redis members of a red lock. */
export function connect(client: ClientName, endpoint: ClientEndpoint): Promise<Connection> {
  if (endpoint.kind === 'database') return Promise.resolve(createSqlPool(client, endpoint.url))
  switch (client) {
    case 'node-redis':
      return connectNodeRedis(endpoint)
    case 'valkey-glide':
      return connectGlide(endpoint)
    default:
      return connectIoredis(endpoint)
  }
}

/** Creates a SQL pool. Holdfast reads its settings and opens its own connections. */
function createSqlPool(client: ClientName, url: string): Connection {
  switch (client) {
    case 'pg': {
      const pool = new pg.Pool({ connectionString: url })
      return { client: pool, close: () => void pool.end() }
    }
    case 'postgres.js': {
      const sql = postgres(url)
      return { client: sql, close: () => void sql.end() }
    }
    case 'mysql2': {
      const pool = createPool(url.replace(/^mariadb/, 'mysql'))
      return {
        client: pool,
        close: () => {
          pool.end()
        },
      }
    }
    default:
      throw new Error(`${client} is not a SQL client`)
  }
}

async function connectIoredis(endpoint: RedisEndpoint): Promise<Connection> {
  const client = createIoredis(endpoint)
  let closing = false
  client.on('error', () => undefined)
  // With `failoverDetector`, ioredis may end the connection for good.
  client.on('end', () => {
    if (!closing) client.connect().catch(() => undefined)
  })
  await client.connect()
  return {
    client,
    close: () => {
      closing = true
      client.disconnect()
    },
  }
}

function createIoredis(endpoint: RedisEndpoint): Redis | Cluster {
  // By default ioredis waits for a loading server's own estimate, which can be many seconds too long.
  const loadingOptions = { maxLoadingRetryTime: 100 }
  const commonOptions = { retryStrategy: reconnectDelayMs, lazyConnect: true, ...loadingOptions }
  switch (endpoint.kind) {
    case 'server':
      return new Redis({ port: endpoint.port, host: HOST, ...commonOptions })
    case 'sentinel':
      // Without `failoverDetector`, ioredis stays on a replaced primary. Without `sentinelReconnectStrategy`,
      // the detector stops receiving events after the Sentinels restart.
      return new Redis({
        ...{
          sentinels: addresses(endpoint.ports),
          name: endpoint.name,
          natMap: endpoint.map,
          ...commonOptions,
        },
        ...{
          failoverDetector: true,
          sentinelRetryStrategy: reconnectDelayMs,
          sentinelReconnectStrategy: reconnectDelayMs,
        },
      })
    case 'cluster':
      return new Cluster(addresses(endpoint.ports), {
        ...{ lazyConnect: true, clusterRetryStrategy: reconnectDelayMs, natMap: endpoint.map },
        redisOptions: loadingOptions,
      })
  }
}

async function connectNodeRedis(endpoint: RedisEndpoint): Promise<Connection> {
  const client = createNodeRedis(endpoint)
  client.on('error', () => undefined)
  await client.connect()
  return {
    client,
    close: () => {
      void client.destroy()
    },
  }
}

function createNodeRedis(endpoint: RedisEndpoint) {
  const socket = { reconnectStrategy: reconnectDelayMs }
  switch (endpoint.kind) {
    case 'server':
      return createClient({ socket: { host: HOST, port: endpoint.port, ...socket } })
    case 'sentinel':
      return createSentinel({
        ...{ name: endpoint.name, sentinelRootNodes: addresses(endpoint.ports) },
        ...{ nodeClientOptions: { socket }, nodeAddressMap: endpoint.map },
      })
    case 'cluster': {
      const rootNodes = addresses(endpoint.ports).map((address) => ({ socket: address }))
      return createCluster({ rootNodes, defaults: { socket }, nodeAddressMap: endpoint.map })
    }
  }
}

/**
 * Connects valkey-glide to a single server. It has no address map, so with Sentinels or a cluster it would
 * bypass the proxies.
 */
async function connectGlide(endpoint: RedisEndpoint): Promise<Connection> {
  if (endpoint.kind !== 'server')
    throw new Error('valkey-glide cannot be routed through the proxies in this topology')
  // Imported lazily because its native library is large.
  const { GlideClient } = await import('../../test/support/glide.js')
  const client = await GlideClient.createClient({
    addresses: addresses([endpoint.port]),
    requestTimeout: GLIDE_TIMEOUT_MS,
  })
  return {
    client,
    close: () => {
      client.close()
    },
  }
}

function addresses(ports: readonly number[]): { host: string; port: number }[] {
  return ports.map((port) => ({ host: HOST, port }))
}

function reconnectDelayMs(times: number): number {
  return Math.min(50 * (times + 1), 300)
}
