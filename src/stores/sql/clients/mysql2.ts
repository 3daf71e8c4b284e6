import { configureSession, rejectingLateReplies } from './mysql-session.js'
import { OwnConnection, type Opening } from './base-connection.js'
import { PACKAGES } from './packages.js'
import type { SqlAnswer, SqlConnection, SqlDriver, SqlValue } from '../connections/driver.js'
import { isObject, OPENING_MS, type Unknown, word, written } from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

/** What is used of a connection of mysql2. */
interface Connection {
  on(event: 'error' | 'end', listener: (error?: unknown) => void): unknown
  connect(callback: (error: Error | null) => void): void
  query(query: object, callback: (error: Error | null, answer: unknown) => void): unknown
  end(callback: () => void): unknown
  readonly stream: { destroy(): void; ref(): void; unref(): void }
}

/** What is used of the package mysql2. */
export interface Mysql2Module {
  createConnection(settings: object): Connection
}

/** What decides where a connection goes and who is there. The rest would change how statements are read and answered. */
const TAKEN = [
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

const CLUSTER =
  'A PoolCluster of mysql2 has several servers, and a lock is in one place: give Holdfast a pool of the primary, or its address'
const STREAM =
  'A connection of mysql2 over a stream of its own cannot be opened a second time: give Holdfast a function that makes streams, or an address'
const MISSING = "The package 'mysql2' cannot be found from where Holdfast is installed: install it there, too"

/**
 * A driver with the settings of a pool or a connection of mysql2, for callbacks or promises; undefined: it is something else. No I/O.
 * @throws TypeError for a PoolCluster
 */
export function mysql2DriverOf(client: Unknown): SqlDriver | undefined {
  if (hasMethods(client, ['getConnection', 'of', 'add']) || isObject(client['_cluster']))
    throw new TypeError(CLUSTER)
  if (!hasMethods(client, ['query', 'execute', 'end', 'escapeId'])) return undefined
  const { pool, connection } = client
  const { config } = isObject(pool) ? pool : isObject(connection) ? connection : client
  if (!isObject(config)) return undefined
  const { connectionConfig = config } = config
  if (!isObject(connectionConfig)) return undefined
  if (typeof connectionConfig['stream'] === 'object') throw new TypeError(STREAM)
  return mysql2Driver(installed, connectionConfig)
}

/** A driver with settings as mysql2 knows them. They are read anew for each connection, as a pool does it. */
export function mysql2Driver(library: () => Promise<Mysql2Module>, settings: Unknown): SqlDriver {
  const { socketPath, host, port, database } = settings
  return {
    name: 'mysql2',
    dialect: 'mysql',
    address: written('mysql', {
      host: word(socketPath) ?? word(host),
      port: word(port),
      database: word(database),
    }),
    connect: async (limitMs = OPENING_MS, signal) => open(await library(), settings, { limitMs, signal }),
  }
}

async function installed(): Promise<Mysql2Module> {
  const library = await PACKAGES.mysql2()
  if (library === undefined) throw new TypeError(MISSING)
  return library as Mysql2Module
}

function open(library: Mysql2Module, settings: Unknown, opening: Opening): Promise<SqlConnection> {
  const { limitMs } = opening
  const taken = TAKEN.filter((name) => settings[name] !== undefined)
  const own: Unknown = Object.fromEntries(taken.map((name) => [name, settings[name]]))
  const line = library.createConnection({ ...own, trace: false })
  const connection = new OwnConnection({
    send: rejectingLateReplies((text, values) => send(line, text, values), limitMs),
    quit: () => new Promise<void>((resolve) => line.end(resolve)),
    cut: () => line.stream.destroy(),
    keepAlive: (on) => (on ? line.stream.ref() : line.stream.unref()),
  })
  for (const event of ['error', 'end'] as const) line.on(event, (error) => connection.over(error))
  const ready = new Promise<void>((resolve, reject) =>
    line.connect((error) => (error ? reject(error) : resolve())),
  )
  return connection.opened(
    ready.then(() => configureSession(connection, limitMs)),
    opening,
  )
}

/** What a pool's owner may have set otherwise is said with each statement. */
function send(line: Connection, sql: string, values: readonly SqlValue[]): Promise<SqlAnswer> {
  const settings = { rowsAsArray: true, nestTables: false, namedPlaceholders: false, typeCast: true }
  return new Promise((resolve, reject) => {
    line.query({ ...settings, sql, values: values.map(literal) }, (error, answer) => {
      if (error) reject(error)
      else if (Array.isArray(answer)) resolve({ rows: answer, count: answer.length })
      else resolve({ rows: [], count: (answer as { affectedRows: number }).affectedRows })
    })
  })
}

/** Text in a form that no setting of the server reads otherwise, as a backslash with NO_BACKSLASH_ESCAPES. */
function literal(value: SqlValue): unknown {
  if (typeof value !== 'string') return value
  const text = `_utf8mb4 X'${Buffer.from(value).toString('hex')}'`
  return { toSqlString: () => text }
}
