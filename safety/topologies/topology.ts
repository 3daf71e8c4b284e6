/**
 * The interfaces of a topology: its servers, the endpoints that workers use, and the coordinator's admin
 * clients.
 */
import type { LockState } from './admin/redis.ts'
import type { RemainingKey, CoordinatorEvent } from '../history/events.ts'
import type { AddressMap, Endpoint, Replication } from '../worker/protocol.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

export const DATABASES = ['postgres', 'mariadb', 'mysql'] as const

export const TOPOLOGIES = [
  'single',
  'replicas',
  'sentinel',
  'cluster',
  'masters',
  ...DATABASES,
  'postgres-standby',
  'sqlite',
  'zookeeper',
] as const

/** The number of replicas in the `replicas` and `sentinel` topologies. */
export const REPLICA_COUNT = 2

export type TopologyName = (typeof TOPOLOGIES)[number]

export type DatabaseName = (typeof DATABASES)[number]

/** Whether the topology's servers speak the Redis protocol. */
export function speaksRedis(name: TopologyName): boolean {
  return ![...DATABASES, 'postgres-standby', 'sqlite', 'zookeeper'].includes(name)
}

/** The type of a client connection: for commands or for notifications. */
export type ConnectionType = 'normal' | 'pubsub'

/** The coordinator's direct connection to a server, which bypasses the proxies. */
export interface AdminClient {
  /** The server's name and version. */
  version(): Promise<string>
  /** Closes this client's connection if it was opened before the server last restarted. */
  dropStaleConnection(): Promise<void>
  /** Reads a lock's holders and queue. Rejects if the server is down. */
  snapshot(spec: LockSpec): Promise<LockState>
  /**
   * Removes all holders of a lock, and returns their owner IDs or permit IDs. The waiters of a fair lock stay
   * queued.
   */
  forceRelease(spec: LockSpec): Promise<readonly string[]>
  /** Makes the server close every connection of the given type, except the admin client's own. */
  killConnections(type: ConnectionType): Promise<void>
  /** Lists all keys, with the counter values of the semaphores in `locks`. */
  keys(locks: readonly LockSpec[]): Promise<RemainingKey[]>
  /** Lists the channels that have subscribers. */
  channels(): Promise<readonly string[]>
}

/**
 * Maps each lock to the server that currently stores it. The coordinator gets a new mapping for each poll.
 */
export interface Routing {
  /** Returns the admin client of the server that has the lock's keys, or undefined if that is unknown. */
  adminFor(spec: string): AdminClient | undefined
  /**
   * Whether this mapping of locks to servers is still correct. The coordinator calls it after taking
   * snapshots, and discards them if a failover has changed the mapping.
   */
  isStillValid(): Promise<boolean>
}

/**
 * The interface that all topologies implement. Each implementation also exposes its servers, so that faults
 * can act on them.
 */
export interface Topology extends AsyncDisposable {
  readonly name: TopologyName
  /** The ports of the servers that each worker reaches through its own proxies. */
  readonly targets: readonly number[]
  /**
   * Returns the ports of the additional servers that a worker uses for red locks. `ports` lists the worker's
   * proxy ports in the order of `targets`.
   */
  otherMemberPorts(ports: readonly number[]): readonly number[]
  /** The workers' `replication` option. Undefined means the library's default. */
  readonly replication: Replication | undefined
  /**
   * Returns the addresses that a worker connects to. `ports` lists the worker's proxy port for each server in
   * `targets`.
   */
  endpoint(ports: readonly number[]): Endpoint
  /**
   * Returns which server currently stores each lock. Returns undefined if no single server is authoritative,
   * for example during a failover.
   */
  routing(): Promise<Routing | undefined>
  /** Returns the admin clients of the current primaries. */
  primaries(): Promise<readonly AdminClient[]>
  /** Returns the admin clients of all servers that clients may subscribe to. */
  allAdmins(): readonly AdminClient[]
}

/** Maps the addresses that servers advertise to a worker's proxies. */
export function proxyAddressMap(targets: readonly number[], ports: readonly number[]): AddressMap {
  const localAddress = (port: number | undefined) => ({ host: '127.0.0.1', port: port ?? 0 })
  return Object.fromEntries(
    targets.map((target, i) => [`127.0.0.1:${String(target)}`, localAddress(ports[i])]),
  )
}

/** Whether a grant needs an acknowledgement from every replica, connected or not. */
export function requiresAllReplicas(replication: Replication | undefined): boolean {
  const acks = replication?.acks
  return typeof acks === 'number' && acks >= REPLICA_COUNT
}

/** Records a coordinator event in the history at time `t`, which defaults to now. */
export type RecordEvent = (event: CoordinatorEvent, timeMs?: number) => void
