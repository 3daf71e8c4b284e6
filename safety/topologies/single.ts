/**
 * One Redis server. A red lock also uses two extra servers that no fault affects, so a majority is always
 * available.
 */
import { startRedis, type RedisServer } from '../../test/support/server.ts'
import { RedisAdmin } from './admin/redis.ts'
import type { Endpoint } from '../worker/protocol.ts'
import type { Topology, Routing } from './topology.ts'

const EXTRA_RED_LOCK_SERVERS = 2

export class SingleTopology implements Topology {
  readonly name = 'single'
  readonly replication = undefined
  readonly server: RedisServer
  readonly admin: RedisAdmin
  readonly #redLockServers: readonly RedisServer[]

  private constructor(server: RedisServer, redLockServers: readonly RedisServer[]) {
    this.server = server
    this.admin = new RedisAdmin(server.port)
    this.#redLockServers = redLockServers
  }

  static async open(): Promise<SingleTopology> {
    // The AOF is written before each reply, so acknowledged writes survive kill -9 even without fsync.
    const server = await startRedis({ args: ['--appendonly', 'yes', '--appendfsync', 'no'] })
    return new SingleTopology(
      server,
      await Promise.all(Array.from({ length: EXTRA_RED_LOCK_SERVERS }, () => startRedis())),
    )
  }

  get targets(): readonly number[] {
    return [this.server.port]
  }

  otherMemberPorts(): readonly number[] {
    return this.#redLockServers.map(({ port }) => port)
  }

  endpoint([port = 0]: readonly number[]): Endpoint {
    return { kind: 'server', port }
  }

  routing(): Promise<Routing> {
    return Promise.resolve({ adminFor: () => this.admin, isStillValid: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly RedisAdmin[]> {
    return Promise.resolve([this.admin])
  }

  allAdmins(): readonly RedisAdmin[] {
    return [this.admin]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.admin.close()
    await Promise.all([this.server, ...this.#redLockServers].map((server) => server.stop()))
  }
}
