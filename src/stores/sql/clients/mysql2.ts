import { configureSession, rejectingLateReplies } from './mysql-session.js'
import { BaseConnection, type ConnectOptions } from './base-connection.js'
import { PACKAGES } from './packages.js'
import type { StatementResult, SqlConnection, SqlDriver, SqlValue } from '../connections/driver.js'
import {
  isObject,
  CONNECT_TIMEOUT_MS,
  type UnknownObject,
  settingToString,
  formatAddress,
} from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

/** What is used of a connection of mysql2. */
interface Mysql2Connection {
  on(event: 'error' | 'end', listener: (error?: unknown) => void): unknown
  connect(callback: (error: Error | null) => void): void
  query(query: object, callback: (error: Error | null, result: unknown) => void): unknown
  end(callback: () => void): unknown
  readonly stream: { destroy(): void; ref(): void; unref(): void }
}

/** What is used of the package mysql2. */
export interface Mysql2Module {
  createConnection(settings: object): Mysql2Connection
}

/** What decides where a connection goes and who is there. The rest would change how statements are read and answered. */
const COPIED_SETTINGS = [
  ...[
    'host',
    'port',
    'socketPath',
    'localAddress',
    'stream',
    'ssl',
    'database',
    'connectTimeout',
    'compress',
  ],
  ...['user', 'password', 'password2', 'password3', 'passwordSha1', 'authPlugins', 'authSwitchHandler'],
  ...['insecureAuth', 'enableCleartextPlugin', 'allowPublicKeyRetrieval', 'serverPublicKey'],
  ...['connectAttributes', 'enableKeepAlive', 'keepAliveInitialDelay', 'disableEval'],
]

const UNSUPPORTED_CLUSTER =
  'A PoolCluster of mysql2 has several servers, and a lock is in one place: give Holdfast a pool of the primary, or its address'
const UNSUPPORTED_STREAM =
  'A connection of mysql2 over a stream of its own cannot be opened a second time: give Holdfast a function that makes streams, or an address'
const PACKAGE_MISSING =
  "The package 'mysql2' cannot be found from where Holdfast is installed: install it there, too"

/**
 * A driver with the settings of a pool or a connection of mysql2, for callbacks or promises; undefined: it is something else. No I/O.
 * @throws TypeError for a PoolCluster
 */
export function mysql2DriverOf(client: UnknownObject): SqlDriver | undefined {
  if (hasMethods(client, ['getConnection', 'of', 'add']) || isObject(client['_cluster']))
    throw new TypeError(UNSUPPORTED_CLUSTER)
  if (!hasMethods(client, ['query', 'execute', 'end', 'escapeId'])) return undefined
  const { pool, connection } = client
  const { config } = isObject(pool) ? pool : isObject(connection) ? connection : client
  if (!isObject(config)) return undefined
  const { connectionConfig = config } = config
  if (!isObject(connectionConfig)) return undefined
  if (typeof connectionConfig['stream'] === 'object') throw new TypeError(UNSUPPORTED_STREAM)
  return mysql2Driver(loadMysql2, connectionConfig)
}

/** A driver with settings as mysql2 knows them. They are read anew for each connection, as a pool does it. */
export function mysql2Driver(library: () => Promise<Mysql2Module>, settings: UnknownObject): SqlDriver {
  const { socketPath, host, port, database } = settings
  return {
    name: 'mysql2',
    dialect: 'mysql',
    address: formatAddress('mysql', {
      host: settingToString(socketPath) ?? settingToString(host),
      port: settingToString(port),
      database: settingToString(database),
    }),
    connect: async (timeoutMs = CONNECT_TIMEOUT_MS, signal) =>
      open(await library(), settings, { timeoutMs, signal }),
  }
}

async function loadMysql2(): Promise<Mysql2Module> {
  const library = await PACKAGES.mysql2()
  if (library === undefined) throw new TypeError(PACKAGE_MISSING)
  return library as Mysql2Module
}

function open(
  library: Mysql2Module,
  settings: UnknownObject,
  options: ConnectOptions,
): Promise<SqlConnection> {
  const { timeoutMs } = options
  const names = COPIED_SETTINGS.filter((name) => settings[name] !== undefined)
  const copied: UnknownObject = Object.fromEntries(names.map((name) => [name, settings[name]]))
  const client = library.createConnection({ ...copied, trace: false })
  const connection = new BaseConnection({
    send: rejectingLateReplies((text, values) => send(client, text, values), timeoutMs),
    quit: () => new Promise<void>((resolve) => client.end(resolve)),
    destroy: () => client.stream.destroy(),
    keepAlive: (on) => (on ? client.stream.ref() : client.stream.unref()),
  })
  for (const event of ['error', 'end'] as const) client.on(event, (error) => connection.markClosed(error))
  const ready = new Promise<void>((resolve, reject) =>
    client.connect((error) => (error ? reject(error) : resolve())),
  )
  return connection.awaitHandshake(
    ready.then(() => configureSession(connection, timeoutMs)),
    options,
  )
}

/** What a pool's owner may have set otherwise is said with each statement. */
function send(client: Mysql2Connection, sql: string, values: readonly SqlValue[]): Promise<StatementResult> {
  const settings = { rowsAsArray: true, nestTables: false, namedPlaceholders: false, typeCast: true }
  return new Promise((resolve, reject) => {
    client.query({ ...settings, sql, values: values.map(literal) }, (error, result) => {
      if (error) reject(error)
      else if (Array.isArray(result)) resolve({ rows: result, count: result.length })
      else resolve({ rows: [], count: (result as { affectedRows: number }).affectedRows })
    })
  })
}

/** Text in a form that no setting of the server reads otherwise, as a backslash with NO_BACKSLASH_ESCAPES. */
function literal(value: SqlValue): unknown {
  if (typeof value !== 'string') return value
  const text = `_utf8mb4 X'${Buffer.from(value).toString('hex')}'`
  return { toSqlString: () => text }
}
