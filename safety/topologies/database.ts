/**
 * One SQL server with default settings. A red lock uses that server and two extra Redis servers, which no
 * fault affects.
 */
import { createPool } from 'mysql2'
import pg from 'pg'
import { ensureDatabase } from '../../tools/servers/databases.mjs'
import { sqlDriverOf } from '../../src/stores/sql/clients/detect.ts'
import { startMariadb, startMysql } from '../../test/support/databases/mysql.ts'
import { startPostgres } from '../../test/support/databases/postgres.ts'
import type { DatabaseServer } from '../../test/support/databases/server.ts'
import { startRedis, type RedisServer } from '../../test/support/server.ts'
import { SqlAdmin } from './admin/sql.ts'
import type { Endpoint } from '../worker/protocol.ts'
import type { DatabaseName, Topology, Routing } from './topology.ts'

const EXTRA_RED_LOCK_SERVERS = 2
const SERVER_STARTERS = { postgres: startPostgres, mariadb: startMariadb, mysql: startMysql }

export class DatabaseTopology implements Topology {
  readonly name: DatabaseName
  readonly replication = undefined
  readonly server: DatabaseServer
  readonly admin: SqlAdmin
  readonly #redLockServers: readonly RedisServer[]

  private constructor(name: DatabaseName, server: DatabaseServer, redLockServers: readonly RedisServer[]) {
    this.name = name
    this.server = server
    this.#redLockServers = redLockServers
    this.admin = openSqlAdmin(name, server)
  }

  static async open(name: DatabaseName): Promise<DatabaseTopology> {
    await ensureDatabase(name)
    const server = await SERVER_STARTERS[name]()
    return new DatabaseTopology(
      name,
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
    return proxiedEndpoint(this.server, port)
  }

  routing(): Promise<Routing> {
    return Promise.resolve({ adminFor: () => this.admin, isStillValid: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly SqlAdmin[]> {
    return Promise.resolve([this.admin])
  }

  allAdmins(): readonly SqlAdmin[] {
    return [this.admin]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.admin.close()
    await Promise.all([this.server, ...this.#redLockServers].map((server) => server.stop()))
  }
}

/** Creates the coordinator's admin client for a SQL server. */
export function openSqlAdmin(name: DatabaseName, { url }: DatabaseServer): SqlAdmin {
  // The driver reads only the pool's settings and opens its own connections, so the pool needs no cleanup.
  const driver = sqlDriverOf(name === 'postgres' ? new pg.Pool({ connectionString: url }) : createPool(url))
  if (driver === undefined) throw new Error(`Holdfast does not recognise the ${name} connection pool`)
  return new SqlAdmin(driver)
}

/** The address of a server behind the proxy on `port`. */
export function proxiedEndpoint(server: DatabaseServer, port: number): Endpoint {
  const url = new URL(server.url)
  url.port = String(port)
  return { kind: 'database', url: url.href }
}
