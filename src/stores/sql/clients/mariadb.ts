import { connect, type Socket } from 'node:net'
import type { MysqlAddress } from '../../address/sql.js'
import { configureSession, rejectingLateReplies } from './mysql-session.js'
import { BaseConnection, type ConnectOptions } from './base-connection.js'
import type { StatementResult, SqlConnection, SqlDriver } from '../connections/driver.js'
import { CONNECT_TIMEOUT_MS, type UnknownObject, formatAddress } from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

/** What is used of a connection of the package mariadb. */
interface MariadbConnection {
  on(event: 'error' | 'end', listener: (error?: unknown) => void): unknown
  query(query: object, values: readonly unknown[]): Promise<unknown>
  end(): Promise<void>
}

/** What is used of the package mariadb. */
export interface MariadbModule {
  createConnection(settings: object): Promise<MariadbConnection>
}

const UNSUPPORTED_POOL =
  'A pool or connection of the package mariadb keeps its settings to itself: give Holdfast the address (Holdfast.connect), or a pool of mysql2'

/** @throws TypeError for a pool or a connection of the package mariadb */
export function refuseMariadb(client: UnknownObject): void {
  if (hasMethods(client, ['query', 'batch', 'importFile', 'escapeId'])) throw new TypeError(UNSUPPORTED_POOL)
}

/** A driver for an address. `settings` is called for each connection. */
export function mariadbDriver(
  library: MariadbModule,
  address: MysqlAddress,
  settings: () => UnknownObject,
): SqlDriver {
  const { host = 'localhost', port = 3_306 } = address
  return {
    name: 'mariadb',
    dialect: 'mysql',
    address: formatAddress('mysql', address),
    connect: async (timeoutMs = CONNECT_TIMEOUT_MS, signal) => {
      const userSettings = settings()
      const socket = host.startsWith('/') ? connect(host) : connect({ host, port, noDelay: true })
      const connecting = library.createConnection({ ...userSettings, ...overridesFor(socket, timeoutMs) })
      return open(connecting, socket, { timeoutMs, signal })
    },
  }
}

/** Over a socket of our own, since the library gives nobody its own: only so it can be cut, and lets the process end. */
function overridesFor(socket: Socket, timeoutMs: number): object {
  const statements = {
    rowsAsArray: true,
    nestTables: false,
    namedPlaceholders: false,
    multipleStatements: false,
  }
  return {
    ...statements,
    socketPath: undefined,
    stream: () => socket,
    connectTimeout: timeoutMs,
    logParam: false,
  }
}

async function open(
  connecting: Promise<MariadbConnection>,
  socket: Socket,
  options: ConnectOptions,
): Promise<SqlConnection> {
  const { timeoutMs } = options
  const connection = new BaseConnection({
    send: rejectingLateReplies(
      async (sql, values) => toResult(await (await connecting).query({ sql }, values)),
      timeoutMs,
    ),
    quit: async () => (await connecting).end(),
    destroy: () => socket.destroy(),
    keepAlive: (on) => (on ? socket.ref() : socket.unref()),
  })
  const ready = connecting.then((client) => {
    for (const event of ['error', 'end'] as const) client.on(event, (error) => connection.markClosed(error))
    return configureSession(connection, timeoutMs)
  })
  return connection.awaitHandshake(ready, options)
}

function toResult(result: unknown): StatementResult {
  if (Array.isArray(result)) return { rows: result, count: result.length }
  return { rows: [], count: (result as { affectedRows: number }).affectedRows }
}
