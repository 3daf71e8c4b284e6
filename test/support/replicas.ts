/** A Redis primary with replicas and no automatic failover. */
import { eventually } from './eventually.ts'
import { buildTopology, type ServerGroup, type TopologyOptions } from './server-group.ts'
import { RespConnection } from './resp-connection.ts'
import type { Proxy } from './proxy.ts'
import type { RedisServer } from './server.ts'

const CONFIRM_MS = 10_000
/** Starts the initial sync of a replica immediately. */
const NO_SYNC_DELAY = ['--repl-diskless-sync-delay', '0']

export interface ReplicasOptions extends TopologyOptions {
  /** Defaults to 2. */
  readonly replicas?: number | undefined
}

/** Starts a primary with replicas and resolves once all replicas are in sync. */
export function startReplicas(options: ReplicasOptions = {}): Promise<Replicas> {
  return buildTopology(options, async (group) => {
    const [primary, replicas] = await startPrimaryWithReplicas(group, options.replicas ?? 2)
    return new Replicas(group, primary, replicas)
  })
}

/** Adds a primary and `count` replicas to a group, and waits until they are in sync. */
export async function startPrimaryWithReplicas(
  group: ServerGroup,
  count: number,
): Promise<readonly [primary: RedisServer, replicas: readonly RedisServer[]]> {
  const announce = (port: number): string[] => ['--replica-announce-port', String(port)]
  const primary = await group.start({ args: NO_SYNC_DELAY }, announce)
  const follow = ['--replicaof', `127.0.0.1 ${String(group.portOf(primary))}`, ...NO_SYNC_DELAY]
  const replicas = await Promise.all(
    Array.from({ length: count }, () => group.start({ args: follow }, announce)),
  )
  await waitForReplicas(primary, count)
  return [primary, replicas]
}

/** Resolves once at least `count` replicas are online. */
export async function waitForReplicas(primary: RedisServer, count: number): Promise<void> {
  // Sentinel closes all client connections of a server that it promotes, including this one.
  const info = (): Promise<unknown> => primary.send('INFO', 'replication').catch(() => '')
  const online = async (): Promise<boolean> => String(await info()).split('state=online').length > count
  await eventually(online, `${String(count)} replicas are in sync`)
}

/**
 * Writes and waits for `replicas` acknowledgements. Uses one connection, because WAIT covers only its own
 * connection's writes.
 */
export async function writeThrough(
  primary: RedisServer,
  replicas: number,
  ...command: readonly (string | number)[]
): Promise<void> {
  await using connection = await RespConnection.open(primary.port, primary.access)
  await connection.send(...command)
  const confirmed = await connection.send('WAIT', replicas, CONFIRM_MS)
  if (Number(confirmed) < replicas) throw new Error(`only ${String(confirmed)} replicas confirmed a write`)
}

/**
 * Runs `write` and kills the primary before any replica receives the writes. Pausing the replicas is not
 * enough: they would read the data from their socket buffers on resuming.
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

/** A primary and its replicas. `promote` updates `primary` and `replicas`. */
export class Replicas implements AsyncDisposable {
  readonly #group: ServerGroup
  #primary: RedisServer
  #replicas: readonly RedisServer[]

  /** Use {@link startReplicas}. */
  constructor(group: ServerGroup, primary: RedisServer, replicas: readonly RedisServer[]) {
    this.#group = group
    this.#primary = primary
    this.#replicas = replicas
  }

  get primary(): RedisServer {
    return this.#primary
  }

  get replicas(): readonly RedisServer[] {
    return this.#replicas
  }

  /** Returns the port that clients use for a server: its proxy's, if it has one. */
  portOf(server: RedisServer): number {
    return this.#group.portOf(server)
  }

  proxyOf(server: RedisServer): Proxy {
    return this.#group.proxyOf(server)
  }

  /** Promotes a replica and makes all other running servers, including the old primary, replicate it. */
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

  /** Runs `write`, then kills the primary before the writes are replicated, and promotes a replica. */
  async loseWritesInFailover<T>(write: () => Promise<T>): Promise<T> {
    const result = await killBeforeReplication(this.#primary, this.#replicas, write)
    await this.promote()
    return result
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#group[Symbol.asyncDispose]()
  }
}
