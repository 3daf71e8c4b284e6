import type { RedisAddress } from '../../../address/redis.js'
import { tlsOptions } from '../../../address/tls-options.js'
import { UnsupportedAddressError, type OpenOptions, type PendingClient } from '../shared/connecting.js'

interface ConnectableGlide {
  customCommand(args: readonly string[]): Promise<unknown>
  close(): void
  /** The connection to the library's native core. Private in the library's types. */
  readonly socket?: { unref?(): unknown }
}

/** The exports of `@valkey/valkey-glide` that Holdfast uses. */
export interface GlideModule {
  readonly GlideClient: { createClient(options: object): Promise<ConnectableGlide> }
  readonly GlideClusterClient: { createClient(options: object): Promise<ConnectableGlide> }
}

/**
 * Starts connecting a valkey-glide client to an address.
 * @throws UnsupportedAddressError for Sentinels, Unix sockets and client certificates, which the library
 * lacks
 */
export function openGlide(library: GlideModule, address: RedisAddress, options: OpenOptions): PendingClient {
  const clientPromise = createClient(library, address, options)
  const connect = async (): Promise<object> => {
    const client = await clientPromise
    if (options.unref === true) client.socket?.unref?.()
    await client.customCommand(['PING'])
    if (address.kind === 'cluster' && address.database > 0) await checkDatabase(client, address.database)
    return client
  }
  const close = async (): Promise<void> => {
    // Do not await the client: it may never finish connecting.
    void clientPromise.then((client) => {
      client.close()
    }, ignore)
    await Promise.resolve()
  }
  return { client: connect(), close }
}

/** The default `commandTimeout`. The library's own default, 250 ms, would end commands long before it. */
const MIN_REQUEST_TIMEOUT_MS = 3_000
/** The library passes its timeouts on as 32-bit integers. */
const MAX_REQUEST_TIMEOUT_MS = 2 ** 31 - 1
/** The value of valkey-glide's `ProtocolVersion.RESP2`, with which it sends AUTH instead of HELLO. */
const RESP2 = 1

const ignore = (): void => undefined
const NO_SENTINEL_SUPPORT_MESSAGE =
  'valkey-glide does not support Sentinel: install ioredis or redis to connect to redis+sentinel://'

/**
 * Checks that the client has selected the requested database. valkey-glide before 2.1 silently ignores the
 * database setting in a cluster.
 */
async function checkDatabase(client: ConnectableGlide, database: number): Promise<void> {
  const info = JSON.stringify(await client.customCommand(['CLIENT', 'INFO']))
  if (!info.includes(` db=${String(database)} `))
    throw new UnsupportedAddressError(
      'This version of valkey-glide supports only database 0 in a cluster: upgrade to 2.1 or later',
    )
}

function createClient(
  { GlideClient, GlideClusterClient }: GlideModule,
  address: RedisAddress,
  { handshake, commandTimeoutMs = 0 }: OpenOptions,
): Promise<ConnectableGlide> {
  const { hosts: addresses, username, password } = address
  const credentials =
    password === undefined ? {} : { credentials: { ...(username && { username }), password } }
  const requestTimeout = Math.ceil(
    Math.min(Math.max(commandTimeoutMs, MIN_REQUEST_TIMEOUT_MS), MAX_REQUEST_TIMEOUT_MS),
  )
  const advancedConfiguration = {
    ...tlsConfigurationOf(address),
    // A slow server is slow in the handshake too. In a cluster, the library would wait this long for each frozen node.
    ...(address.kind === 'server' && { connectionTimeout: requestTimeout }),
  }
  const commonOptions = {
    ...{
      addresses,
      requestTimeout,
      useTLS: address.tls !== undefined,
      advancedConfiguration,
      ...credentials,
    },
    ...(handshake === 'minimal' && { protocol: RESP2 }),
  }
  switch (address.kind) {
    case 'server':
      return GlideClient.createClient({ ...commonOptions, databaseId: address.database })
    case 'socket':
      throw new UnsupportedAddressError(
        'valkey-glide does not support Unix sockets: install ioredis or redis',
      )
    case 'sentinel':
      throw new UnsupportedAddressError(NO_SENTINEL_SUPPORT_MESSAGE)
    case 'cluster':
      return GlideClusterClient.createClient({ ...commonOptions, databaseId: address.database })
  }
}

function tlsConfigurationOf(address: RedisAddress): object {
  const options = tlsOptions(address.tls)
  if (options === undefined) return {}
  const { ca, rejectUnauthorized, cert, pfx } = options
  if (cert !== undefined || pfx !== undefined)
    throw new UnsupportedAddressError(
      'valkey-glide does not support client certificates: install ioredis or redis',
    )
  const tlsAdvancedConfiguration = {
    ...(ca !== undefined && { rootCertificates: ca }),
    ...(rejectUnauthorized === false && { insecure: true }),
  }
  return { tlsAdvancedConfiguration }
}
