import type { Address, Credentials } from '../shared/address.js'
import { troublesOf } from '../shared/connect-errors.js'
import type { Opening } from '../connect.js'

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
export function openNodeRedis(library: NodeRedisModule, address: Address): Opening {
  const { client, ping } = clientFor(library, address)
  const troubles = troublesOf(client)
  const answering = async (): Promise<object> => {
    await client.connect()
    await ping()
    return client
  }
  return { client: answering(), troubles, close: () => destroyed(client) }
}

interface Made {
  readonly client: Client
  readonly ping: () => Promise<unknown>
}

function clientFor(library: NodeRedisModule, address: Address): Made {
  const { hosts, tls } = address
  const sockets = hosts.map(({ host, port }) => ({ host, port, ...(tls && { tls }) }))
  switch (address.kind) {
    case 'server': {
      const client = library.createClient({ url: address.url })
      return { client, ping: () => client.ping() }
    }
    case 'sentinel': {
      const options = (who: Credentials): object => ({ ...given(who), ...(tls && { socket: { tls } }) })
      const client = library.createSentinel({
        name: address.name,
        sentinelRootNodes: hosts,
        nodeClientOptions: { ...options(address), database: address.database },
        sentinelClientOptions: options(address.sentinel),
        // Without this option, a server's refusal of the connection is not reported.
        passthroughClientErrorEvents: true,
      })
      return { client, ping: () => client.sendCommand(false, ['PING']) }
    }
    case 'cluster': {
      const client = library.createCluster({
        rootNodes: sockets.map((socket) => ({ socket })),
        defaults: { ...given(address), database: address.database, ...(tls && { socket: { tls } }) },
      })
      return { client, ping: () => client.sendCommand(undefined, false, ['PING']) }
    }
  }
}

function given({ username, password }: Credentials): Credentials {
  return {
    ...(username !== undefined && username !== '' && { username }),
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
