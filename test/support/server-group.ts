/** How clients reach the servers of a topology: directly, or by way of a proxy in front of each. */
import type { Access } from './access.js'
import { startProxy, type Proxy } from './proxy.js'
import { startRedis, type RedisOptions, type RedisServer } from './server.js'

/** What all topologies have in common. */
export interface TopologyOptions extends Pick<RedisOptions, 'server' | 'args'> {
  readonly access?: Access | undefined
  /** Servers tell clients, and each other, the address of the proxy in front of them. Not with TLS. */
  readonly proxied?: boolean | undefined
  /** Nobody dies here: a server that does not answer for some seconds is busy, and no replica takes over. */
  readonly noFailover?: boolean | undefined
}

/** After this time without an answer a server of a calm topology counts as dead. */
export const NO_FAILOVER_TIMEOUT_MS = 120_000

/** Settings that tell others a port: arguments, or the lines of a Sentinel's file. */
type Announce = (port: number) => readonly string[]

/** The servers of a topology, and what stands in front of them. */
export class ServerGroup implements AsyncDisposable {
  readonly #options: TopologyOptions
  readonly #servers: RedisServer[] = []
  readonly #proxies = new Map<RedisServer, Proxy>()

  constructor(options: TopologyOptions) {
    if (options.proxied === true && options.access?.tls !== undefined)
      throw new Error('the proxy reads commands, and cannot with TLS')
    this.#options = options
  }

  /** Starts one more. */
  async start(own: Pick<RedisOptions, 'args' | 'sentinel'>, announce: Announce): Promise<RedisServer> {
    const { server, access, args = [], proxied = false } = this.#options
    const proxy = proxied ? await startProxy({ port: 0 }) : undefined
    const announced = proxy === undefined ? [] : announce(proxy.port)
    const started = await startRedis(
      own.sentinel === undefined
        ? { server, access, args: [...(own.args ?? []), ...announced, ...args] }
        : // A Sentinel reads such things from its file, and lets everybody in.
          { server, access: { tls: access?.tls }, sentinel: [...own.sentinel, ...announced] },
    )
    this.#servers.push(started)
    proxy?.retarget(started.port)
    if (proxy !== undefined) this.#proxies.set(started, proxy)
    return started
  }

  /** The port that clients know. */
  portOf(server: RedisServer): number {
    return this.#proxies.get(server)?.port ?? server.port
  }

  /** The server that clients know by a port. */
  serverAt(port: number): RedisServer | undefined {
    return this.#servers.find((server) => this.portOf(server) === port)
  }

  /** What stands in front of a server. Throws unless the topology was started with proxies. */
  proxyOf(server: RedisServer): Proxy {
    const proxy = this.#proxies.get(server)
    if (proxy === undefined) throw new Error('started without proxies')
    return proxy
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const proxy of this.#proxies.values()) proxy.close()
    await Promise.all(this.#servers.map((server) => server.stop()))
  }
}

/** Starts a topology; when that fails, nothing of it stays. */
export async function buildTopology<T>(
  options: TopologyOptions,
  build: (faces: ServerGroup) => Promise<T>,
): Promise<T> {
  const faces = new ServerGroup(options)
  try {
    return await build(faces)
  } catch (error) {
    await faces[Symbol.asyncDispose]()
    throw error
  }
}
