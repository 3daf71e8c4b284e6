import type { RedisAddress } from '../../../address/redis.js'
import { tlsOptions } from '../../../address/tls-options.js'
import { UnknownToLibrary } from '../shared/connect-errors.js'
import type { Opening } from '../connect.js'

interface Client {
  customCommand(args: readonly string[]): Promise<unknown>
  close(): void
}

/** What is used of the package @valkey/valkey-glide. */
export interface GlideModule {
  readonly GlideClient: { createClient(options: object): Promise<Client> }
  readonly GlideClusterClient: { createClient(options: object): Promise<Client> }
}

/** A client of valkey-glide for an address. @throws TypeError for Sentinels, sockets and client certificates, which it lacks */
export function openGlide(library: GlideModule, address: RedisAddress): Opening {
  const made = clientFor(library, address)
  const answering = async (): Promise<object> => {
    const client = await made
    await client.customCommand(['PING'])
    if (address.kind === 'cluster' && address.database > 0) await checkDatabase(client, address.database)
    return client
  }
  const close = async (): Promise<void> => {
    // Nobody waits for one that may never come.
    void made.then((client) => {
      client.close()
    }, ignore)
    await Promise.resolve()
  }
  return { client: answering(), close }
}

const ignore = (): void => undefined
const NO_SENTINELS =
  'valkey-glide knows no Sentinels: install ioredis or redis to connect to redis+sentinel://'

/** Versions before 2.1 leave a cluster's database out without a word. */
async function checkDatabase(client: Client, database: number): Promise<void> {
  const info = JSON.stringify(await client.customCommand(['CLIENT', 'INFO']))
  if (!info.includes(` db=${String(database)} `))
    throw new UnknownToLibrary(
      'This version of valkey-glide uses database 0 only in a cluster: install a newer one',
    )
}

function clientFor({ GlideClient, GlideClusterClient }: GlideModule, address: RedisAddress): Promise<Client> {
  const { hosts: addresses, username, password } = address
  const who = password === undefined ? {} : { credentials: { ...(username && { username }), password } }
  const shared = { addresses, ...tlsOf(address), ...who }
  switch (address.kind) {
    case 'server':
      return GlideClient.createClient({ ...shared, databaseId: address.database })
    case 'socket':
      throw new UnknownToLibrary('valkey-glide does not support Unix sockets: install ioredis or redis')
    case 'sentinel':
      throw new UnknownToLibrary(NO_SENTINELS)
    case 'cluster':
      return GlideClusterClient.createClient({ ...shared, databaseId: address.database })
  }
}

function tlsOf(address: RedisAddress): object {
  const options = tlsOptions(address.tls)
  if (options === undefined) return { useTLS: false }
  const { ca, rejectUnauthorized, cert, pfx } = options
  if (cert !== undefined || pfx !== undefined)
    throw new UnknownToLibrary('valkey-glide does not support client certificates: install ioredis or redis')
  const tlsAdvancedConfiguration = {
    ...(ca !== undefined && { rootCertificates: ca }),
    ...(rejectUnauthorized === false && { insecure: true }),
  }
  return { useTLS: true, advancedConfiguration: { tlsAdvancedConfiguration } }
}
