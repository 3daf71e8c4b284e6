/** The stage of a fault on a database: a real server, Holdfasts on it, and a console beside them. */
import { createPool, type PoolOptions } from 'mysql2'
import { createConnection } from 'mysql2/promise'
import pg from 'pg'
import { Holdfast, type HoldfastOptions } from '../../../src/index.js'
import type { Engine } from '../../../src/engine/engine.js'
import { PreparedBackend } from '../../../src/engine/backend.js'
import { createSqlBackend } from '../../../src/stores/sql/backend.js'
import { systemClock } from '../../../src/util/clock.js'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.js'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.js'
import { Connections } from '../../../src/stores/sql/connections/connections.js'
import type { Dialect, Query } from '../../../src/stores/sql/dialects/dialect.js'
import { mysqlDialect } from '../../../src/stores/sql/dialects/mysql.js'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.js'
import { postgresDialect } from '../../../src/stores/sql/dialects/postgres.js'
import { type Cable, layCable } from '../../support/databases/cable.js'
import { startMariadb, startMysql } from '../../support/databases/mysql.js'
import { startPostgres } from '../../support/databases/postgres.js'
import type { DatabaseOptions, DatabaseServer } from '../../support/databases/server.js'

/** Another program on the database, with one connection. */
export interface Console {
  /** Rows as lists of columns. */
  query(text: string): Promise<readonly (readonly unknown[])[]>
  end(): Promise<unknown>
}

/** A pool of the user's. */
export interface UsersPool {
  readonly pool: object
  /** Takes one of its connections out, for a statement. */
  readonly lend: () => Promise<{ query(text: string): Promise<unknown>; release(): void }>
  readonly end: () => unknown
}

/** What differs between the databases. */
export interface Brand {
  readonly name: 'PostgreSQL' | 'MySQL' | 'MariaDB'
  readonly dialect: Dialect
  readonly start: (options: DatabaseOptions) => Promise<DatabaseServer>
  readonly settings: Readonly<Record<string, number>>
  readonly openPool: (url: string, settings?: object) => UsersPool
  readonly openConsole: (url: string) => Promise<Console>
  readonly bytes: (hex: string) => string
  /** A setting of the pool: it has no more connections than these. */
  readonly poolOf: (size: number) => object
  /** Statements after which new connections have another isolation level, or time zone. */
  readonly isolation: (level: string) => string
  readonly zone: (hours: number) => string
  /** After it new connections commit only when they are told to, if there is such a setting; and as usual again. */
  readonly manualCommit: string
  readonly usualCommit: string
  /** After it the server reads statements in another way; and as usual again. */
  readonly oddMode: string
  readonly usualMode: string
  /** Makes a user who may do what locks need to the tables that are there. */
  readonly plainUser: readonly string[]
  /** Has the server only read from now on. */
  readonly readOnly: readonly string[]
  /** Settings of a pool that change how statements are written and answered. */
  readonly odd: object
  /** Settings of a pool for a user who logs in for the first time. */
  readonly firstLogin: object
  /** Settings of a pool with which the server refuses a write that had to wait for another one. */
  readonly conflicting: object
  /** What the scene needs besides locks. */
  readonly prepare: readonly string[]
  /** Ends all connections but that of the console. */
  readonly endOthers: (console: Console) => Promise<unknown>
  /** How many deadlocks the server has met. */
  readonly deadlocks: string
  /** How many statements the server has refused since another transaction had their rows; undefined: it does not count them. */
  readonly refusals: string | undefined
  /** How many locking statements are under way: where somebody has locked the row, they wait for it. */
  readonly waiting: string
}

export const POSTGRES: Brand = {
  name: 'PostgreSQL',
  dialect: postgresDialect('"holdfast_locks"'),
  start: startPostgres,
  settings: { max_connections: 300 },
  openPool: (connectionString, settings) => {
    const pool = new pg.Pool({ connectionString, ...settings })
    pool.on('error', () => undefined)
    return { pool, end: () => pool.end(), lend: () => pool.connect() }
  },
  openConsole: async (connectionString) => {
    const client = new pg.Client({ connectionString })
    client.on('error', () => undefined)
    await client.connect()
    return {
      query: async (text) => (await client.query<unknown[]>({ text, rowMode: 'array' })).rows,
      end: () => client.end(),
    }
  },
  bytes: (hex) => `'\\x${hex}'::bytea`,
  poolOf: (max) => ({ max }),
  isolation: (level) => `ALTER DATABASE postgres SET default_transaction_isolation = '${level}'`,
  manualCommit: 'SELECT 1',
  usualCommit: 'SELECT 1',
  oddMode: "ALTER DATABASE postgres SET bytea_output = 'escape'",
  usualMode: 'ALTER DATABASE postgres RESET bytea_output',
  // By its own rule the sign is the other way round.
  zone: (hours) => `ALTER DATABASE postgres SET timezone = 'X${-hours}'`,
  plainUser: [
    "CREATE ROLE plain LOGIN PASSWORD 'secret'",
    'GRANT SELECT, INSERT, UPDATE, DELETE ON holdfast_locks TO plain',
  ],
  readOnly: ['ALTER SYSTEM SET default_transaction_read_only = on', 'SELECT pg_reload_conf()'],
  firstLogin: {},
  odd: { types: { getTypeParser: () => () => 'parsed' }, binary: true },
  conflicting: { options: '-c default_transaction_isolation=repeatable\\ read' },
  prepare: [],
  endOthers: (console) =>
    console.query(
      "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type = 'client backend'",
    ),
  deadlocks: 'SELECT sum(deadlocks) FROM pg_stat_database',
  refusals: undefined,
  waiting: "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
}

const MYSQL_LIKE = {
  dialect: mysqlDialect('`holdfast_locks`'),
  settings: { max_connections: 300 },
  openPool: (uri, settings) => {
    const pool = createPool({ uri: uri.replace(/^mariadb/, 'mysql'), ...settings } as PoolOptions)
    const promised = pool.promise()
    return { pool, end: () => promised.end(), lend: () => promised.getConnection() }
  },
  openConsole: async (url) => {
    const connection = await createConnection({ uri: url.replace(/^mariadb/, 'mysql'), rowsAsArray: true })
    connection.on('error', () => undefined)
    await connection.query('SET autocommit = 1, sql_mode = DEFAULT')
    return {
      query: async (text) => {
        const [rows] = await connection.query(text)
        return Array.isArray(rows) ? (rows as unknown[][]) : []
      },
      end: () => connection.end(),
    }
  },
  bytes: (hex) => `X'${hex}'`,
  poolOf: (connectionLimit) => ({ connectionLimit }),
  isolation: (level) => `SET GLOBAL TRANSACTION ISOLATION LEVEL ${level}`,
  manualCommit: 'SET GLOBAL autocommit = 0',
  usualCommit: 'SET GLOBAL autocommit = 1',
  oddMode: "SET GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES'",
  usualMode: 'SET GLOBAL sql_mode = DEFAULT',
  zone: (hours) => `SET GLOBAL time_zone = '${hours < 0 ? '-' : '+'}0${Math.abs(hours)}:00'`,
  plainUser: [
    "CREATE USER plain IDENTIFIED BY 'secret'",
    'GRANT SELECT, INSERT, UPDATE, DELETE ON test.* TO plain',
  ],
  readOnly: ['SET GLOBAL read_only = 1'],
  firstLogin: { allowPublicKeyRetrieval: true },
  odd: {
    rowsAsArray: true,
    supportBigNumbers: true,
    bigNumberStrings: true,
    nestTables: '_',
    namedPlaceholders: true,
    flags: ['-FOUND_ROWS'],
  },
  conflicting: {},
  prepare: ['CREATE TABLE much (id INT)'],
  endOthers: async (console) => {
    const others = await console.query(
      'SELECT id FROM information_schema.processlist WHERE id <> connection_id() AND user = substring_index(user(), "@", 1)',
    )
    for (const [id] of others) await console.query(`KILL ${Number(id)}`).catch(unlessEnded)
  },
  // Not all deadlocks: on a busy computer the one that waits may be refused for that before the other one comes.
  refusals:
    "SELECT sum(count) FROM information_schema.innodb_metrics WHERE name IN ('lock_deadlocks', 'lock_timeouts')",
  waiting:
    "SELECT count(*) FROM information_schema.processlist WHERE info REGEXP '^(INSERT|UPDATE)|FOR UPDATE$'",
} satisfies Partial<Brand>

/** Some end by themselves after they were looked for. */
function unlessEnded(error: unknown): void {
  const { errno } = error as { errno?: number }
  if (errno !== 1094) throw error
}

export const MARIADB: Brand = {
  ...MYSQL_LIKE,
  name: 'MariaDB',
  start: startMariadb,
  deadlocks:
    "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'INNODB_DEADLOCKS'",
}

export const MYSQL: Brand = {
  ...MYSQL_LIKE,
  name: 'MySQL',
  start: startMysql,
  deadlocks: "SELECT count FROM information_schema.innodb_metrics WHERE name = 'lock_deadlocks'",
}

/** What stands in a row. */
export interface Cells {
  readonly version: number
  readonly untilMs: number
  readonly goneMs: number
  readonly doc: string
}

/** Opens a scene on a server of its own. */
export async function openScene(brand: Brand, options: DatabaseOptions = { fast: true }): Promise<Scene> {
  const server = await brand.start({ ...options, settings: { ...brand.settings, ...options.settings } })
  const scene = new Scene(brand, server, await brand.openConsole(server.url))
  for (const statement of brand.prepare) await scene.query(statement)
  // The first one makes the table.
  await scene.holdfast().lock('first').isLocked()
  return scene
}

function driverOf({ pool }: UsersPool): SqlDriver {
  const driver = sqlDriverOf(pool)
  if (driver === undefined) throw new Error('no pool')
  return driver
}

/** Everything that is opened through it is closed with it, the last first. */
export class Scene implements AsyncDisposable {
  readonly brand: Brand
  readonly server: DatabaseServer
  readonly #endings: (() => unknown)[] = []
  #console: Console

  /** Use {@link openScene}. */
  constructor(brand: Brand, server: DatabaseServer, console: Console) {
    this.brand = brand
    this.server = server
    this.#console = console
  }

  /** A Holdfast of another process. */
  holdfast(options: HoldfastOptions = {}, url = this.server.url, settings: object = {}): Holdfast {
    return this.holdfastOn(this.openPool(url, settings).pool, options)
  }

  /** What a process tells of itself would be a row beside its locks. */
  holdfastOn(pool: object, options: HoldfastOptions = {}): Holdfast {
    const holdfast = new Holdfast(pool, { identity: false, ...options })
    this.atEnd(() => holdfast.close({ drain: 0 }))
    return holdfast
  }

  /** A Holdfast, and the engine below it. */
  engine(
    url = this.server.url,
    options: HoldfastOptions = {},
  ): { readonly holdfast: Holdfast; readonly engine: Engine } {
    const driver = driverOf(this.openPool(url))
    let engine: Engine | undefined
    const backing = new PreparedBackend((settings) => {
      const made = createSqlBackend(driver, settings, true)
      engine = made.engine
      return made
    })
    const holdfast = this.holdfastOn(backing, options)
    if (engine === undefined) throw new Error('no engine')
    return { holdfast, engine }
  }

  openPool(url = this.server.url, settings: object = {}): UsersPool {
    const users = this.brand.openPool(url, settings)
    this.atEnd(users.end)
    return users
  }

  /** A way to the server that can be cut, and the address behind it. */
  async cable(): Promise<{ readonly cable: Cable; readonly url: string }> {
    const cable = await layCable(this.server.port)
    this.atEnd(() => cable[Symbol.dispose]())
    return { cable, url: this.server.url.replace(`:${this.server.port}/`, `:${cable.port}/`) }
  }

  /** One more program. */
  async console(url = this.server.url): Promise<Console> {
    const console = await this.brand.openConsole(url)
    this.atEnd(() => console.end().catch(() => undefined))
    return console
  }

  query(text: string): Promise<readonly (readonly unknown[])[]> {
    return this.#console.query(text)
  }

  /** A statement of ours, as Holdfast sends it. */
  async ask<R>(query: Query<R>): Promise<R> {
    const connections = new Connections(driverOf(this.openPool()), {
      maxConnections: 1,
      timeoutMs: 10_000,
      clock: systemClock,
    })
    try {
      return query.parse(await connections.run(query))
    } finally {
      await connections.close()
    }
  }

  /** The first column of the first row. */
  async number(text: string): Promise<number> {
    return Number((await this.query(text))[0]?.[0])
  }

  /** An address with the name of the plain user. */
  plain(url = this.server.url): string {
    return url.replace('//holdfast:', '//plain:')
  }

  /** The console anew, after the server was restarted. */
  async reconnect(): Promise<void> {
    this.#console = await this.brand.openConsole(this.server.url)
  }

  /** How a statement says which row. */
  where(name: string): string {
    return `WHERE id = ${this.brand.bytes(rowIdOf(name))}`
  }

  async row(name: string): Promise<Cells | undefined> {
    const columns = 'version, until_ms, gone_ms, doc'
    const [row] = await this.query(`SELECT ${columns} FROM holdfast_locks ${this.where(name)}`)
    if (row === undefined) return undefined
    const [version, untilMs, goneMs] = row.map(Number)
    return { version, untilMs, goneMs, doc: String(row[3]) } as Cells
  }

  /** The server's time, as our statements ask for it. */
  async now(): Promise<number> {
    return (await this.ask(this.brand.dialect.read([rowIdOf('first')]))).nowMs
  }

  atEnd(ending: () => unknown): void {
    this.#endings.push(ending)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const ending of this.#endings.reverse()) await ending()
    await this.#console.end().catch(() => undefined)
    await this.server.stop()
  }
}
