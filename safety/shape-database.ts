/** One SQL server with default settings, and two fault-free Redis servers as the other members of red locks. */
import { createPool } from 'mysql2'
import pg from 'pg'
import { ensureDatabase } from '../tools/servers/databases.mjs'
import { sqlDriverOf } from '../src/stores/sql/clients/detect.js'
import { startMariadb, startMysql } from '../test/support/databases/mysql.js'
import { startPostgres } from '../test/support/databases/postgres.js'
import type { DatabaseServer } from '../test/support/databases/server.js'
import { startRedis, type RedisServer } from '../test/support/server.js'
import { TableControl } from './control-table.js'
import type { Entry } from './messages.js'
import type { DatabaseName, Shape, Sight } from './shape.js'

const FURTHER = 2
const START = { postgres: startPostgres, mariadb: startMariadb, mysql: startMysql }

export class DatabaseShape implements Shape {
  readonly name: DatabaseName
  readonly replication = undefined
  readonly server: DatabaseServer
  readonly control: TableControl
  readonly #others: readonly RedisServer[]

  private constructor(name: DatabaseName, server: DatabaseServer, others: readonly RedisServer[]) {
    this.name = name
    this.server = server
    this.#others = others
    this.control = controlOf(name, server)
  }

  static async open(name: DatabaseName): Promise<DatabaseShape> {
    await ensureDatabase(name)
    const server = await START[name]()
    return new DatabaseShape(
      name,
      server,
      await Promise.all(Array.from({ length: FURTHER }, () => startRedis())),
    )
  }

  get targets(): readonly number[] {
    return [this.server.port]
  }

  others(): readonly number[] {
    return this.#others.map(({ port }) => port)
  }

  entry([port = 0]: readonly number[]): Entry {
    return entryAt(this.server, port)
  }

  sight(): Promise<Sight> {
    return Promise.resolve({ controlOf: () => this.control, stands: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly TableControl[]> {
    return Promise.resolve([this.control])
  }

  everybody(): readonly TableControl[] {
    return [this.control]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.control.close()
    await Promise.all([this.server, ...this.#others].map((server) => server.stop()))
  }
}

/** Creates the coordinator's admin client for a SQL server. */
export function controlOf(name: DatabaseName, { url }: DatabaseServer): TableControl {
  // Only the pool's settings are read.
  const driver = sqlDriverOf(name === 'postgres' ? new pg.Pool({ connectionString: url }) : createPool(url))
  if (driver === undefined) throw new Error(`Holdfast does not recognise the ${name} connection pool`)
  return new TableControl(driver)
}

/** The address of a server behind the proxy on `port`. */
export function entryAt(server: DatabaseServer, port: number): Entry {
  const url = new URL(server.url)
  url.port = String(port)
  return { kind: 'database', url: url.href }
}
