/** Five independent Redis servers for red locks. Each worker reaches them through its own proxies. */
import { startRedis, type RedisServer } from '../../test/support/server.ts'
import { RedisAdmin } from './admin/redis.ts'
import type { Endpoint } from '../worker/protocol.ts'
import type { Topology, Routing } from './topology.ts'

const SERVER_COUNT = 5

export class MastersTopology implements Topology {
  readonly name = 'masters'
  readonly replication = undefined
  readonly servers: readonly RedisServer[]
  readonly #admins: readonly RedisAdmin[]

  private constructor(servers: readonly RedisServer[]) {
    this.servers = servers
    this.#admins = servers.map(({ port }) => new RedisAdmin(port))
  }

  static async open(): Promise<MastersTopology> {
    // The AOF is written before each reply, so acknowledged writes survive kill -9 even without fsync.
    const args = ['--appendonly', 'yes', '--appendfsync', 'no']
    return new MastersTopology(
      await Promise.all(Array.from({ length: SERVER_COUNT }, () => startRedis({ args }))),
    )
  }

  get targets(): readonly number[] {
    return this.servers.map(({ port }) => port)
  }

  otherMemberPorts([, ...ports]: readonly number[]): readonly number[] {
    return ports
  }

  endpoint([port = 0]: readonly number[]): Endpoint {
    return { kind: 'server', port }
  }

  /**
   * Always resolves to undefined, so that no snapshots are taken. A red lock is held on a majority of the
   * servers, so no single server shows who holds it.
   */
  routing(): Promise<Routing | undefined> {
    return Promise.resolve(undefined)
  }

  primaries(): Promise<readonly RedisAdmin[]> {
    return Promise.resolve(this.#admins)
  }

  allAdmins(): readonly RedisAdmin[] {
    return this.#admins
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const admin of this.#admins) admin.close()
    await Promise.all(this.servers.map((server) => server.stop()))
  }
}
