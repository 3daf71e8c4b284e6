/** Servers that know nothing of each other, as a RedLock wants them. */
import { buildTopology, type ServerGroup, type TopologyOptions } from './server-group.js'
import type { Proxy } from './proxy.js'
import type { RedisServer } from './server.js'

export interface MastersOptions extends TopologyOptions {
  /** Omitted: 5. */
  readonly count?: number | undefined
}

/** Starts them. */
export function startMasters(options: MastersOptions = {}): Promise<Masters> {
  return buildTopology(options, async (faces) => {
    const count = options.count ?? 5
    const servers = await Promise.all(Array.from({ length: count }, () => faces.start({}, () => [])))
    return new Masters(faces, servers)
  })
}

/** The servers. */
export class Masters implements AsyncDisposable {
  readonly servers: readonly RedisServer[]
  readonly #group: ServerGroup

  /** Use {@link startMasters}. */
  constructor(faces: ServerGroup, servers: readonly RedisServer[]) {
    this.#group = faces
    this.servers = servers
  }

  /** What clients connect to for a server. */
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
