/** A primary with replicas that nobody watches over. */
import { eventually } from './eventually.js'
import { buildTopology, type ServerGroup, type TopologyOptions } from './server-group.js'
import { RespConnection } from './resp-connection.js'
import type { Proxy } from './proxy.js'
import type { RedisServer } from './server.js'

const CONFIRM_MS = 10_000
/** Replicas follow without delay. */
const NO_SYNC_DELAY = ['--repl-diskless-sync-delay', '0']

export interface ReplicasOptions extends TopologyOptions {
  /** Omitted: 2. */
  readonly replicas?: number | undefined
}

/** Starts them, and resolves when all replicas are in step. */
export function startReplicas(options: ReplicasOptions = {}): Promise<Replicas> {
  return buildTopology(options, async (faces) => {
    const [primary, replicas] = await startPrimaryWithReplicas(faces, options.replicas ?? 2)
    return new Replicas(faces, primary, replicas)
  })
}

/** A primary and so many replicas of it, in step. */
export async function startPrimaryWithReplicas(
  faces: ServerGroup,
  count: number,
): Promise<readonly [primary: RedisServer, replicas: readonly RedisServer[]]> {
  const announce = (port: number): string[] => ['--replica-announce-port', String(port)]
  const primary = await faces.start({ args: NO_SYNC_DELAY }, announce)
  const follow = ['--replicaof', `127.0.0.1 ${String(faces.portOf(primary))}`, ...NO_SYNC_DELAY]
  const replicas = await Promise.all(
    Array.from({ length: count }, () => faces.start({ args: follow }, announce)),
  )
  await waitForReplicas(primary, count)
  return [primary, replicas]
}

/** Resolves when so many replicas follow, or more. */
export async function waitForReplicas(primary: RedisServer, count: number): Promise<void> {
  // Sentinels end the connections of one that they promote, ours too.
  const info = (): Promise<unknown> => primary.send('INFO', 'replication').catch(() => '')
  const online = async (): Promise<boolean> => String(await info()).split('state=online').length > count
  await eventually(online, `${String(count)} replicas in step`)
}

/** Writes, and resolves when so many replicas have it. WAIT knows only of its own connection's writes. */
export async function writeThrough(
  primary: RedisServer,
  replicas: number,
  ...command: readonly (string | number)[]
): Promise<void> {
  await using link = await RespConnection.open(primary.port, primary.access)
  await link.send(...command)
  const confirmed = await link.send('WAIT', replicas, CONFIRM_MS)
  if (Number(confirmed) < replicas) throw new Error(`only ${String(confirmed)} replicas confirmed a write`)
}

/**
 * The primary dies with everything that was written meanwhile. To stop the replicas alone would not do: what was sent
 * to them stands in their sockets, and they read it when they go on.
 */
export async function killBeforeReplication<T>(
  primary: RedisServer,
  replicas: readonly RedisServer[],
  write: () => Promise<T>,
): Promise<T> {
  for (const replica of replicas) replica.pause()
  try {
    await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
    const result = await write()
    await primary.kill()
    return result
  } finally {
    for (const replica of replicas) if (replica.running) replica.resume()
  }
}

/** The servers. `primary` and `replicas` change places when one is promoted. */
export class Replicas implements AsyncDisposable {
  readonly #group: ServerGroup
  #primary: RedisServer
  #replicas: readonly RedisServer[]

  /** Use {@link startReplicas}. */
  constructor(faces: ServerGroup, primary: RedisServer, replicas: readonly RedisServer[]) {
    this.#group = faces
    this.#primary = primary
    this.#replicas = replicas
  }

  get primary(): RedisServer {
    return this.#primary
  }

  get replicas(): readonly RedisServer[] {
    return this.#replicas
  }

  /** What clients connect to for a server. */
  portOf(server: RedisServer): number {
    return this.#group.portOf(server)
  }

  proxyOf(server: RedisServer): Proxy {
    return this.#group.proxyOf(server)
  }

  /** Another one becomes the primary, and all that run follow it. Clients of the old one find a replica there. */
  async promote(chosen: RedisServer | undefined = this.#replicas[0]): Promise<RedisServer> {
    if (chosen === undefined) throw new Error('there is no replica')
    await chosen.send('REPLICAOF', 'NO', 'ONE')
    const others = [this.#primary, ...this.#replicas].filter((server) => server !== chosen)
    const running = others.filter((server) => server.running)
    for (const server of running) await server.send('REPLICAOF', '127.0.0.1', this.portOf(chosen))
    this.#primary = chosen
    this.#replicas = others
    await waitForReplicas(chosen, running.length)
    return chosen
  }

  /** What `write` writes is lost: the primary dies before a replica hears of it, and a replica takes over. */
  async loseWritesInFailover<T>(write: () => Promise<T>): Promise<T> {
    const result = await killBeforeReplication(this.#primary, this.#replicas, write)
    await this.promote()
    return result
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#group[Symbol.asyncDispose]()
  }
}
