/** Opens each supported Redis client on each topology that it supports. */
import * as redisClient from '@redis/client'
import { Cluster as Cluster6, Redis as Redis6 } from 'ioredis'
import { Cluster as Cluster5, Redis as Redis5 } from 'ioredis5'
import * as iovalkey from 'iovalkey'
import * as nodeRedis6 from 'redis'
import { currentProcess } from '../sim/core/process.ts'
import { GLIDE_TIMEOUTS, GlideClient, GlideClusterClient, NodeDiscoveryMode } from '../support/glide.ts'
import { IS_NODE_REDIS_4, nodeRedis5 } from '../support/node-redis-5.ts'
import { reuseNodeRedisClasses } from './node-redis-classes.ts'
import type { ClientName } from './plan.ts'
import type { Endpoint, Credentials } from './topologies.ts'

/** A connected client. */
export interface OpenClient {
  readonly raw: object
  destroy(): void
}

/** Opens clients of one kind. */
export interface ClientKind {
  readonly name: ClientName
  open(endpoint: Endpoint): Promise<OpenClient>
  /** Opens a client for the `subscriber` option. Returns undefined if this kind has none for the endpoint. */
  openSubscriber(endpoint: Endpoint): Promise<OpenClient> | undefined
}

const HOST = '127.0.0.1'

if (!IS_NODE_REDIS_4) reuseNodeRedisClasses()

/** The client kinds by name. */
export const CLIENTS: Readonly<Record<ClientName, ClientKind>> = {
  'ioredis 5': ioredis('ioredis 5', {
    Redis: Redis5 as unknown as typeof Redis6,
    Cluster: Cluster5 as unknown as typeof Cluster6,
  }),
  'ioredis 6': ioredis('ioredis 6', { Redis: Redis6, Cluster: Cluster6 }),
  'node-redis 5': nodeRedis('node-redis 5', nodeRedis5),
  'node-redis 6': nodeRedis('node-redis 6', nodeRedis6),
  'node-redis 5 pool': nodeRedis('node-redis 5 pool', nodeRedis5),
  'node-redis 6 pool': nodeRedis('node-redis 6 pool', nodeRedis6),
  'valkey-glide 2': glide(),
}

/** Libraries that share the adapter of another one. Each kind has the `name` of that other library. */
export const RELATED_CLIENTS: Readonly<Record<string, ClientKind>> = {
  iovalkey: ioredis('ioredis 5', iovalkey as unknown as Ioredis),
  '@redis/client': nodeRedis('node-redis 6', redisClient as unknown as typeof nodeRedis6),
}

interface Ioredis {
  readonly Redis: typeof Redis6
  readonly Cluster: typeof Cluster6
}

function ioredis(name: ClientName, { Redis, Cluster }: Ioredis): ClientKind {
  const create = (endpoint: Endpoint): Redis6 | Cluster6 => {
    switch (endpoint.kind) {
      case 'server':
        return new Redis({
          host: HOST,
          port: endpoint.port,
          lazyConnect: true,
          ...ioredisAuthOptions(endpoint.secrets),
        })
      case 'sentinel': {
        const sentinels = endpoint.ports.map((port) => ({ host: HOST, port }))
        return new Redis({ sentinels, name: endpoint.name, lazyConnect: true })
      }
      case 'cluster':
        return new Cluster([{ host: HOST, port: endpoint.port }], { lazyConnect: true, ...slotsTimeout() })
    }
  }
  const open = async (endpoint: Endpoint): Promise<OpenClient> => {
    const client = create(endpoint)
    client.on('error', () => undefined)
    await client.connect()
    // ioredis connects to cluster nodes lazily, which would use up a test's short `waitTime`.
    if ('nodes' in client) await Promise.all(client.nodes('master').map((node) => node.ping()))
    const destroy = (): void => {
      client.disconnect()
    }
    return { raw: client, destroy }
  }
  // A cluster needs several subscriber connections, so one client cannot be supplied.
  return {
    name,
    open,
    openSubscriber: (endpoint) => (endpoint.kind === 'cluster' ? undefined : open(endpoint)),
  }
}

/** On real time, the default of one second for loading the slot map would not outlast a pause of the process. */
export function slotsTimeout(): { slotsRefreshTimeout?: number } {
  return currentProcess() === undefined ? { slotsRefreshTimeout: 3_000 } : {}
}

function ioredisAuthOptions(secrets: Credentials | undefined): object {
  if (secrets === undefined) return {}
  const { ca, username, password } = secrets
  return { ...(ca !== undefined && { tls: { ca } }), username, password }
}

function nodeRedis(name: ClientName, library: typeof nodeRedis6): ClientKind {
  const createSingle = (endpoint: Endpoint & { kind: 'server' }): NodeRedisClient =>
    library.createClient(nodeRedisOptions(endpoint.port, endpoint.secrets))
  const create = (endpoint: Endpoint): NodeRedisClient => {
    switch (endpoint.kind) {
      case 'server': {
        if (!name.endsWith('pool')) return createSingle(endpoint)
        const options = nodeRedisOptions(endpoint.port, endpoint.secrets)
        // If a node-redis 5 pool is destroyed with commands in flight, its cleanup timer later throws.
        const poolOptions = name === 'node-redis 5 pool' ? { cleanupDelay: 3_600_000 } : {}
        return library.createClientPool(options, poolOptions)
      }
      case 'sentinel': {
        const sentinelRootNodes = endpoint.ports.map((port) => ({ host: HOST, port }))
        return library.createSentinel({ name: endpoint.name, sentinelRootNodes })
      }
      case 'cluster':
        return library.createCluster({ rootNodes: [{ socket: { host: HOST, port: endpoint.port } }] })
    }
  }
  return {
    name,
    open: (endpoint) => connected(create(endpoint)),
    openSubscriber: (endpoint) =>
      endpoint.kind === 'server' ? connected(createSingle(endpoint)) : undefined,
  }
}

/** The methods that node-redis clients, pools, sentinels and clusters share. */
interface NodeRedisClient {
  readonly isOpen: boolean
  connect(): Promise<unknown>
  destroy(): unknown
  disconnect?(): unknown
  on(event: 'error', listener: () => void): unknown
}

async function connected(client: NodeRedisClient): Promise<OpenClient> {
  client.on('error', () => undefined)
  await client.connect()
  const destroy = (): void => {
    if (!client.isOpen) return
    if (IS_NODE_REDIS_4) client.disconnect?.()
    else client.destroy()
  }
  return { raw: client, destroy }
}

function nodeRedisOptions(port: number, secrets: Credentials | undefined): nodeRedis6.RedisClientOptions {
  if (secrets === undefined) return { socket: { host: HOST, port } }
  const { ca, username, password } = secrets
  return { socket: { host: HOST, port, ...(ca !== undefined && { tls: true, ca }) }, username, password }
}

function glide(): ClientKind {
  const open = async (endpoint: Endpoint): Promise<OpenClient> => {
    if (endpoint.kind === 'sentinel') throw new Error('valkey-glide does not support Sentinel')
    const secrets = endpoint.kind === 'server' ? glideAuthOptions(endpoint.secrets) : {}
    const options = { addresses: [{ host: HOST, port: endpoint.port }], ...GLIDE_TIMEOUTS, ...secrets }
    const client =
      endpoint.kind === 'cluster'
        ? await GlideClusterClient.createClient(options)
        : await GlideClient.createClient(options)
    const destroy = (): void => {
      client.close()
    }
    return { raw: client, destroy }
  }
  return { name: 'valkey-glide 2', open, openSubscriber: () => undefined }
}

function glideAuthOptions(secrets: Credentials | undefined): object {
  if (secrets === undefined) return {}
  const { ca, username, password } = secrets
  return {
    useTLS: true,
    // Node discovery sends INFO, which this user may not run.
    nodeDiscoveryMode: NodeDiscoveryMode.Static,
    credentials: { username, password },
    advancedConfiguration: {
      ...GLIDE_TIMEOUTS.advancedConfiguration,
      tlsAdvancedConfiguration: { rootCertificates: ca },
    },
  }
}
