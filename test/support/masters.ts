/** Independent Redis servers, as a RedLock requires. */
import { buildTopology, type ServerGroup, type TopologyOptions } from './server-group.ts'
import type { Proxy } from './proxy.ts'
import type { RedisServer } from './server.ts'

export interface MastersOptions extends TopologyOptions {
  /** Defaults to 5. */
  readonly count?: number | undefined
}

/** Starts independent servers. */
export function startMasters(options: MastersOptions = {}): Promise<Masters> {
  return buildTopology(options, async (group) => {
    const count = options.count ?? 5
    const servers = await Promise.all(Array.from({ length: count }, () => group.start({}, () => [])))
    return new Masters(group, servers)
  })
}

/** A group of independent servers. */
export class Masters implements AsyncDisposable {
  readonly servers: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startMasters}. */
  constructor(group: ServerGroup, servers: readonly RedisServer[]) {
    this.#group = group
    this.servers = servers
  }

  /** Returns the port that clients use for a server: its proxy's, if it has one. */
  portOf(server: RedisServer): number {
    return this.#group.portOf(server)
  }

  proxyOf(server: RedisServer): Proxy {
    return this.#group.proxyOf(server)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#group[Symbol.asyncDispose]()
  }
}
