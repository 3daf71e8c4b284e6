import type { RedisAddress } from '../../../../address/redis.js'
import { tlsOptions } from '../../../../address/tls-options.js'
import { troublesOf, UnknownToLibrary } from '../shared/connect-errors.js'
import type { Opening } from '../connect.js'

interface Client {
  connect(): Promise<unknown>
  ping(): Promise<unknown>
  select(database: number): Promise<unknown>
  on(event: 'error', listener: (error: unknown) => void): unknown
  disconnect(): void
}

/** What is used of the package ioredis. */
export interface IoredisModule {
  readonly Redis: new (...args: readonly unknown[]) => Client
  readonly Cluster: new (...args: readonly unknown[]) => Client
}

const ONE_DATABASE =
  'ioredis uses database 0 only in a cluster: install redis or @valkey/valkey-glide to connect to another one'

/** A client of ioredis for an address. @throws TypeError for a cluster's database other than 0, which that library does not know */
export function openIoredis(library: IoredisModule, address: RedisAddress): Opening {
  const client = clientFor(library, address)
  const troubles = troublesOf(client)
  const close = (): Promise<void> => {
    client.disconnect()
    return Promise.resolve()
  }
  return { client: answering(client, address), troubles, close }
}

async function answering(client: Client, address: RedisAddress): Promise<object> {
  await client.connect()
  await client.ping()
  // The library stays in database 0 if the server refuses the other one, and says that it is ready.
  if (address.kind !== 'cluster' && address.database > 0) await client.select(address.database)
  return client
}

/**
 * Nobody else can give a link up that died without a word. It is one on which something was asked and nothing answered for so
 * long: longer than any command of ours may take, but for a WAIT, which has connections of its own.
 */
const LIVELY = { socketTimeout: 10_000 } as const

function clientFor({ Redis, Cluster }: IoredisModule, address: RedisAddress): Client {
  const { hosts, username, password, database: db, family } = address
  const tls = tlsOptions(address.tls)
  const link = { ...LIVELY, tls, ...(family !== undefined && { family }) }
  switch (address.kind) {
    case 'server':
      return new Redis(address.url, { ...link, lazyConnect: true })
    case 'socket':
      return new Redis({ ...link, path: address.path, db, username, password, lazyConnect: true })
    case 'sentinel': {
      const { name, sentinel } = address
      const sentinels = { sentinels: hosts, sentinelUsername: sentinel.username, sentinelTLS: tls }
      const passwords = { password, sentinelPassword: sentinel.password }
      const security = { enableTLSForSentinelMode: tls !== undefined }
      return new Redis({
        ...{ ...sentinels, ...passwords, ...security, ...link },
        ...{ name, db, username, lazyConnect: true },
      })
    }
    case 'cluster':
      if (address.database > 0) throw new UnknownToLibrary(ONE_DATABASE)
      return new Cluster(hosts, { lazyConnect: true, redisOptions: { ...link, username, password } })
  }
}
