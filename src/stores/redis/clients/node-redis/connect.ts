import type { Credentials, RedisAddress } from '../../../address/redis.js'
import type { Host } from '../../../address/syntax.js'
import { serverNameOf, tlsOptions } from '../../../address/tls-options.js'
import { hostAndPort } from '../replies.js'
import { troublesOf, type Handshake } from '../shared/connect-errors.js'
import type { Opening } from '../connect.js'
import { defaultsToResp3 } from './client.js'

interface Client {
  connect(): Promise<unknown>
  on(event: 'error', listener: (error: unknown) => void): unknown
  destroy(): unknown
}

/** What is used of the package redis. */
export interface NodeRedisModule {
  createClient(options: object): Client & { ping(): Promise<unknown> }
  createSentinel(options: object): Client & {
    sendCommand(readOnly: boolean, args: readonly string[]): Promise<unknown>
  }
  createCluster(options: object): Client & {
    sendCommand(firstKey: undefined, readOnly: boolean, args: readonly string[]): Promise<unknown>
  }
}

/** A client of node-redis for an address. */
export function openNodeRedis(
  library: NodeRedisModule,
  address: RedisAddress,
  handshake: Handshake = 'full',
): Opening {
  const { client, ping } = clientFor(library, address, handshake === 'full' ? {} : minimalHandshake(library))
  const troubles = troublesOf(client, address)
  const answering = async (): Promise<object> => {
    await client.connect()
    await ping()
    return client
  }
  return { client: answering(), troubles, close: () => destroyed(client) }
}

/** Version 5 sends HELLO if `RESP` is set at all, and version 6 unless it is 2. */
function minimalHandshake(library: NodeRedisModule): object {
  const unconnected = library.createClient({})
  void destroyed(unconnected)
  return { disableClientInfo: true, ...(defaultsToResp3(unconnected) && { RESP: 2 }) }
}

interface Made {
  readonly client: Client
  readonly ping: () => Promise<unknown>
}

function clientFor(library: NodeRedisModule, address: RedisAddress, handshake: object): Made {
  const { hosts, database, family } = address
  const tls = tlsOptions(address.tls)
  const socket = { ...(tls && { ...tls, tls: true }), ...(family !== undefined && { family }) }
  // node-redis writes into the object that it is given.
  const options = (who: Credentials): object => ({ ...handshake, ...given(who), socket: { ...socket } })
  switch (address.kind) {
    case 'server':
    case 'socket': {
      const client = library.createClient(
        address.kind === 'server'
          ? { ...handshake, ...serverOptions(address, socket) }
          : { ...handshake, ...given(address), database, socket: { path: address.path } },
      )
      return { client, ping: () => client.ping() }
    }
    case 'sentinel': {
      const client = library.createSentinel({
        ...handshake,
        name: address.name,
        sentinelRootNodes: hosts,
        nodeClientOptions: { ...options(address), database },
        sentinelClientOptions: options(address.sentinel),
        // Without this option, a server's refusal of the connection is not reported.
        passthroughClientErrorEvents: true,
      })
      return { client, ping: () => client.sendCommand(false, ['PING']) }
    }
    case 'cluster': {
      const socketTo = (node: Host): object => ({
        ...(tls && { servername: serverNameOf(node.host) }),
        ...socket,
        ...node,
      })
      const client = library.createCluster({
        ...handshake,
        rootNodes: hosts.map((host) => ({ socket: socketTo(host) })),
        ...(tls && { nodeAddressMap: (node: string) => socketTo(hostAndPort(node)) }),
        defaults: { ...options(address), database },
      })
      return { client, ping: () => client.sendCommand(undefined, false, ['PING']) }
    }
  }
}

/** node-redis 6 looks up the IPv6 address of a `url` in DNS, with its brackets, so such a server is given without one. */
function serverOptions(address: Extract<RedisAddress, { kind: 'server' }>, socket: object): object {
  const { url, hosts, database } = address
  const ipv6 = hosts.find(({ host }) => host.includes(':'))
  const target = ipv6 === undefined ? { url, socket } : { database, socket: { ...socket, ...ipv6 } }
  return { ...given(address), ...target }
}

function given({ username, password }: Credentials): Credentials {
  return {
    ...(username !== undefined && { username }),
    ...(password !== undefined && { password }),
  }
}

function destroyed(client: Client): Promise<void> {
  try {
    client.destroy()
  } catch {
    // It was closed before.
  }
  return Promise.resolve()
}
