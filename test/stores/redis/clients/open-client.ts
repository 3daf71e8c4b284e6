/** Opens a client of any library for a URL, as an application does before it passes the client to Holdfast. */
import type * as Glide from '@valkey/valkey-glide'
import type * as NodeRedis from 'redis'
import { parseAddressOf } from '../../../../src/stores/address/address.ts'
import type { Credentials, RedisAddress } from '../../../../src/stores/address/redis.ts'
import { tlsOptions } from '../../../../src/stores/address/tls-options.ts'
import { connectTo } from '../../../../src/stores/redis/clients/connect.ts'
import { openIoredis, type IoredisModule } from '../../../../src/stores/redis/clients/ioredis/connect.ts'
import { ReconnectPace } from '../../../../src/stores/redis/clients/shared/connecting.ts'

export const GLIDE = '@valkey/valkey-glide'
const TIMEOUT_MS = 20_000

interface OpenClient {
  readonly client: object
  close(): Promise<void>
}

/** `library` is a package's name in this repository, such as `redis5`. For `ioredis`, this is the client of `connect()`. */
export async function openClient(library: string, url: string): Promise<OpenClient> {
  if (library === 'ioredis') return connectTo(url, TIMEOUT_MS)
  const address = parseAddressOf(url, 'redis')
  const loaded: unknown = await import(library)
  if (library === GLIDE) return openGlide(loaded as typeof Glide, address)
  if (!library.startsWith('io')) return openNodeRedis(loaded as typeof NodeRedis, address)
  const options = { handshake: 'full', unref: false, reconnectPace: new ReconnectPace() } as const
  const pending = openIoredis(loaded as IoredisModule, address, options)
  return { client: await pending.client, close: () => pending.close() }
}

async function openNodeRedis(library: typeof NodeRedis, address: RedisAddress): Promise<OpenClient> {
  const client: {
    on(event: 'error', listener: () => void): unknown
    connect(): Promise<unknown>
    destroy(): unknown
  } = createNodeRedis(library, address)
  client.on('error', () => undefined)
  await client.connect()
  return {
    client,
    close: async () => {
      await client.destroy()
    },
  }
}

function credentialsOf({ username, password }: Credentials) {
  return { ...(username && { username }), ...(password && { password }) }
}

function createNodeRedis(library: typeof NodeRedis, address: RedisAddress) {
  const { hosts, database } = address
  const [first = { host: '', port: 0 }] = hosts
  const tls = tlsOptions(address.tls)
  const socket = tls && {
    ...tls,
    tls: true as const,
    ...(first.host === 'localhost' && { servername: first.host }),
  }
  const login = { ...credentialsOf(address), database }
  switch (address.kind) {
    case 'server':
      return library.createClient({ ...login, socket: { ...socket, ...first } })
    case 'socket':
      return library.createClient({ ...login, socket: { path: address.path, tls: false } })
    case 'cluster':
      return library.createCluster({
        rootNodes: hosts.map((host) => ({ socket: { ...host } })),
        defaults: { ...login, socket: { ...socket } },
      })
    case 'sentinel':
      return library.createSentinel({
        name: address.name,
        sentinelRootNodes: [...hosts],
        nodeClientOptions: { ...login, socket: { ...socket } },
        sentinelClientOptions: { ...credentialsOf(address.sentinel), socket: { ...socket } },
      })
  }
}

async function openGlide(library: typeof Glide, address: RedisAddress): Promise<OpenClient> {
  // It would print a NOSCRIPT warning to stdout, where programs report their results.
  library.Logger.init('off')
  const { hosts, password, database } = address
  const options = {
    addresses: [...hosts],
    databaseId: database,
    useTLS: address.tls !== undefined,
    requestTimeout: 3_000,
    advancedConfiguration: { connectionTimeout: TIMEOUT_MS },
    ...(password !== undefined && { credentials: { ...credentialsOf(address), password } }),
  }
  const client = await (address.kind === 'cluster'
    ? library.GlideClusterClient.createClient(options)
    : library.GlideClient.createClient(options))
  return { client, close: async () => client.close() }
}
