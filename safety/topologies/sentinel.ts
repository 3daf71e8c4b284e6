/** Three Sentinels, a primary and two replicas. The topology polls the servers' roles to detect failovers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../test/support/sentinel.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { RedisAdmin } from './admin/redis.ts'
import { now } from '../history/journal.ts'
import type { Endpoint, Replication } from '../worker/protocol.ts'
import {
  requiresAllReplicas,
  proxyAddressMap,
  type Topology,
  type Routing,
  type RecordEvent,
} from './topology.ts'
import { parsePosition, OffsetTracker, type ReplicationPosition } from './offset-tracker.ts'
import { PrimaryTracker, type RoleReport } from './primary-tracker.ts'

const ROLE_POLL_MS = 20
/** A server that does not reply within this time has an unknown role. */
const ROLE_TIMEOUT_MS = 150
const SNAPSHOT_TIMEOUT_MS = 500
/** How many of the three Sentinels it takes to write off a replica. */
export const SENTINEL_QUORUM = 2
export const MIN_REPLICAS = 1
/** Makes a primary reject writes at most two seconds after it loses its replicas. */
const MIN_REPLICAS_ARGS = ['--min-replicas-to-write', String(MIN_REPLICAS), '--min-replicas-max-lag', '2']

export class SentinelTopology implements Topology {
  readonly name = 'sentinel'
  readonly replication: Replication | undefined
  readonly servers: SentinelGroup
  readonly #record: RecordEvent
  readonly #roleAdmins: ReadonlyMap<RedisServer, RedisAdmin>
  readonly #snapshotAdmins: ReadonlyMap<RedisServer, RedisAdmin>
  readonly #primaryTracker = new PrimaryTracker<RedisServer>(now())
  readonly #offsetTracker = new OffsetTracker()
  /** When each server was last seen as a replica. */
  readonly #lastSeenAsReplicaAt = new Map<RedisServer, number>()
  #isOpen = true
  readonly #rolePolling: Promise<void>

  private constructor(servers: SentinelGroup, replication: Replication | undefined, record: RecordEvent) {
    this.servers = servers
    this.replication = replication
    this.#record = record
    this.#roleAdmins = new Map(
      servers.data.map((server) => [server, new RedisAdmin(server.port, ROLE_TIMEOUT_MS)]),
    )
    this.#snapshotAdmins = new Map(
      servers.data.map((server) => [server, new RedisAdmin(server.port, SNAPSHOT_TIMEOUT_MS)]),
    )
    this.#rolePolling = this.#pollRolesUntilClosed()
  }

  static async open(replication: Replication | undefined, record: RecordEvent): Promise<SentinelTopology> {
    return new SentinelTopology(await startSentinelGroup({ args: MIN_REPLICAS_ARGS }), replication, record)
  }

  /** The ports of the Sentinels, followed by those of the data servers. */
  get targets(): readonly number[] {
    const { sentinels, data } = this.servers
    return [...sentinels, ...data].map(({ port }) => port)
  }

  endpoint(ports: readonly number[]): Endpoint {
    const sentinels = ports.slice(0, this.servers.sentinels.length)
    return {
      kind: 'sentinel',
      ports: sentinels,
      name: PRIMARY_NAME,
      map: proxyAddressMap(this.targets, ports),
    }
  }

  otherMemberPorts(): readonly number[] {
    return []
  }

  async routing(): Promise<Routing | undefined> {
    const primary = await this.#solePrimary()
    if (primary === undefined) return undefined
    const isStillValid = async (): Promise<boolean> => (await this.#solePrimary()) === primary
    return { adminFor: () => this.#snapshotAdmins.get(primary), isStillValid }
  }

  async primaries(): Promise<readonly RedisAdmin[]> {
    const primary = await this.#solePrimary()
    const admin = primary === undefined ? undefined : this.#snapshotAdmins.get(primary)
    return admin === undefined ? [] : [admin]
  }

  allAdmins(): readonly RedisAdmin[] {
    return [...this.#snapshotAdmins].filter(([{ running }]) => running).map(([, admin]) => admin)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOpen = false
    await this.#rolePolling
    for (const admin of [...this.#roleAdmins.values(), ...this.#snapshotAdmins.values()]) admin.close()
    await this.servers[Symbol.asyncDispose]()
  }

  /** Polls all servers again, and returns the primary if it is the only one that accepts writes. */
  async #solePrimary(): Promise<RedisServer | undefined> {
    await this.#pollRoles()
    return this.#primaryTracker.solePrimary
  }

  async #pollRolesUntilClosed(): Promise<void> {
    while (this.#isOpen) {
      await this.#pollRoles()
      await sleep(ROLE_POLL_MS)
    }
  }

  async #pollRoles(): Promise<void> {
    const polledAt = now()
    const runningAdmins = [...this.#roleAdmins].filter(([{ running: isRunning }]) => isRunning)
    const statuses = await Promise.all(runningAdmins.map(([server, admin]) => pollStatus(server, admin)))
    for (const status of statuses) {
      if (status.role === 'primary') this.#trackOffset(status, polledAt)
      if (status.role === 'replica') this.#lastSeenAsReplicaAt.set(status.server, polledAt)
    }
    const rollbackStart = this.#primaryTracker.observe(statuses, polledAt)
    const rollbackCause = requiresAllReplicas(this.replication) ? 'renewals' : 'split'
    if (rollbackStart !== undefined)
      this.#record({ is: 'rolled-back', from: rollbackStart, why: rollbackCause, takeoverAt: rollbackStart })
  }

  /**
   * Records a rollback if a new primary is missing writes. That can happen because Sentinels choose the
   * replica to promote by replication offsets that may be out of date.
   */
  #trackOffset({ server, position }: ServerStatus, polledAt: number): void {
    const rollbackStart = this.#offsetTracker.observe(position, polledAt)
    if (rollbackStart === undefined) return
    const takeoverAt = Math.max(rollbackStart, this.#lastSeenAsReplicaAt.get(server) ?? rollbackStart)
    this.#record({ is: 'rolled-back', from: rollbackStart, why: 'other', takeoverAt })
  }
}

interface ServerStatus extends RoleReport<RedisServer> {
  readonly position: ReplicationPosition
}

async function pollStatus(server: RedisServer, admin: RedisAdmin): Promise<ServerStatus> {
  const info = String(await admin.send('INFO', 'replication').catch(() => ''))
  const goodReplicaCount = Number(/^min_slaves_good_slaves:(\d+)/m.exec(info)?.[1] ?? 0)
  const role = info.includes('role:master') ? 'primary' : 'replica'
  return {
    server,
    role: info === '' ? 'nothing' : role,
    acceptsWrites: goodReplicaCount >= MIN_REPLICAS,
    position: parsePosition(info),
  }
}
