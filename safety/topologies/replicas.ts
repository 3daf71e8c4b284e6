/**
 * A Redis primary and two replicas without Sentinels. For a failover, the coordinator promotes a replica and
 * redirects the workers to it.
 */
import { startReplicas, type Replicas } from '../../test/support/replicas.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { RedisAdmin } from './admin/redis.ts'
import type { Endpoint, Replication } from '../worker/protocol.ts'
import type { Topology, Routing } from './topology.ts'

export class ReplicasTopology implements Topology {
  readonly name = 'replicas'
  readonly replication: Replication | undefined
  readonly servers: Replicas
  readonly #admins: ReadonlyMap<RedisServer, RedisAdmin>

  private constructor(servers: Replicas, replication: Replication | undefined) {
    this.servers = servers
    this.replication = replication
    const allServers = [servers.primary, ...servers.replicas]
    this.#admins = new Map(allServers.map((server) => [server, new RedisAdmin(server.port)]))
  }

  static async open(replication: Replication | undefined): Promise<ReplicasTopology> {
    return new ReplicasTopology(await startReplicas(), replication)
  }

  get targets(): readonly number[] {
    return [this.servers.primary.port]
  }

  endpoint([port = 0]: readonly number[]): Endpoint {
    return { kind: 'server', port }
  }

  otherMemberPorts(): readonly number[] {
    return []
  }

  routing(): Promise<Routing | undefined> {
    const { primary } = this.servers
    const isStillValid = (): Promise<boolean> => Promise.resolve(this.servers.primary === primary)
    return Promise.resolve({ adminFor: () => this.#admins.get(primary), isStillValid })
  }

  primaries(): Promise<readonly RedisAdmin[]> {
    const admin = this.#admins.get(this.servers.primary)
    return Promise.resolve(admin === undefined ? [] : [admin])
  }

  allAdmins(): readonly RedisAdmin[] {
    return [...this.#admins.values()]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const admin of this.#admins.values()) admin.close()
    await this.servers[Symbol.asyncDispose]()
  }
}
