/** Creates a worker's clients. They reconnect quickly and indefinitely, and otherwise use their defaults. */
import { Cluster, Redis } from 'ioredis'
import { createClient, createCluster, createSentinel } from 'redis'
import { createPool } from 'mysql2'
import pg from 'pg'
import postgres from 'postgres'
import { GLIDE_TIMEOUT_MS, type ClientName, type Endpoint } from './protocol.ts'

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

/**
 * Creates a SQL connection pool. Holdfast only reads the pool's settings, and opens connections of its own.
 */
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
  let isClosing = false
  client.on('error', () => undefined)
  // With `failoverDetector` enabled, ioredis may close the connection permanently, so reconnect explicitly.
  client.on('end', () => {
    if (!isClosing) client.connect().catch(() => undefined)
  })
  await client.connect()
  return {
    client,
    close: () => {
      isClosing = true
      client.disconnect()
    },
  }
}

function createIoredis(endpoint: RedisEndpoint): Redis | Cluster {
  // While a server loads its data, ioredis waits for the time that the server estimates. Cap that wait,
  // because the estimate can be many seconds too long.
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
          sentinels: toLocalAddresses(endpoint.ports),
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
      return new Cluster(toLocalAddresses(endpoint.ports), {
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
        ...{ name: endpoint.name, sentinelRootNodes: toLocalAddresses(endpoint.ports) },
        ...{ nodeClientOptions: { socket }, nodeAddressMap: endpoint.map },
      })
    case 'cluster': {
      const rootNodes = toLocalAddresses(endpoint.ports).map((address) => ({ socket: address }))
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
  const { GlideClient } = await import('../../test/support/glide.ts')
  const client = await GlideClient.createClient({
    addresses: toLocalAddresses([endpoint.port]),
    requestTimeout: GLIDE_TIMEOUT_MS,
    // Up to about 300 ms between attempts, as in `reconnectDelayMs`. The default grows to 3.2 s, but the checks
    // expect a worker back within a second after a fault.
    connectionBackoff: { factor: 75, exponentBase: 2, numberOfRetries: 2 },
  })
  return {
    client,
    close: () => {
      client.close()
    },
  }
}

function toLocalAddresses(ports: readonly number[]): { host: string; port: number }[] {
  return ports.map((port) => ({ host: HOST, port }))
}

function reconnectDelayMs(attemptCount: number): number {
  return Math.min(50 * (attemptCount + 1), 300)
}
