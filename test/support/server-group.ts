/** Starts and tracks the servers of a topology, optionally with a proxy in front of each. */
import type { Access } from './access.ts'
import { startProxy, type Proxy } from './proxy.ts'
import { startRedis, type RedisOptions, type RedisServer } from './server.ts'

/** Options shared by all topologies. */
export interface TopologyOptions extends Pick<RedisOptions, 'server' | 'args'> {
  readonly access?: Access | undefined
  /** Puts a proxy in front of each server, which announces the proxy's address. Incompatible with TLS. */
  readonly proxied?: boolean | undefined
  /** Raises the failure detection timeout, so that a stall of a few seconds does not trigger a failover. */
  readonly noFailover?: boolean | undefined
}

/** The failure detection timeout of a topology with `noFailover`. */
export const NO_FAILOVER_TIMEOUT_MS = 120_000

/**
 * Returns the settings with which a server announces a port: arguments, or lines of a Sentinel config file.
 */
type Announce = (port: number) => readonly string[]

/** The servers of a topology and their proxies. */
export class ServerGroup implements AsyncDisposable {
  readonly #options: TopologyOptions
  readonly #servers: RedisServer[] = []
  readonly #proxies = new Map<RedisServer, Proxy>()

  constructor(options: TopologyOptions) {
    if (options.proxied === true && options.access?.tls !== undefined)
      throw new Error('`proxied` cannot be combined with TLS, because the proxy parses commands')
    this.#options = options
  }

  /** Starts a server and adds it to the group. */
  async start(own: Pick<RedisOptions, 'args' | 'sentinel'>, announce: Announce): Promise<RedisServer> {
    const { server, access, args = [], proxied = false } = this.#options
    const proxy = proxied ? await startProxy({ port: 0 }) : undefined
    const announced = proxy === undefined ? [] : announce(proxy.port)
    const started = await startRedis(
      own.sentinel === undefined
        ? { server, access, args: [...(own.args ?? []), ...announced, ...args] }
        : // A Sentinel takes these settings from its config file, and requires no password.
          { server, access: { tls: access?.tls }, sentinel: [...own.sentinel, ...announced] },
    )
    this.#servers.push(started)
    proxy?.retarget(started.port)
    if (proxy !== undefined) this.#proxies.set(started, proxy)
    return started
  }

  /** Returns the port that clients use for a server: its proxy's, if it has one. */
  portOf(server: RedisServer): number {
    return this.#proxies.get(server)?.port ?? server.port
  }

  /** Returns the server that clients reach on a port. */
  serverAt(port: number): RedisServer | undefined {
    return this.#servers.find((server) => this.portOf(server) === port)
  }

  /** Returns a server's proxy. Throws unless the topology was started with `proxied`. */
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

/** Builds a topology, and stops all of its servers if that fails. */
export async function buildTopology<T>(
  options: TopologyOptions,
  build: (group: ServerGroup) => Promise<T>,
): Promise<T> {
  const group = new ServerGroup(options)
  try {
    return await build(group)
  } catch (error) {
    await group[Symbol.asyncDispose]()
    throw error
  }
}
