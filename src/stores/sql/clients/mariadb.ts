import { connect, type Socket } from 'node:net'
import type { MysqlAddress } from '../../address/sql.js'
import { configureSession, rejectingLateReplies } from './mysql-session.js'
import { OwnConnection, type Opening } from './base-connection.js'
import type { SqlAnswer, SqlConnection, SqlDriver } from '../connections/driver.js'
import { OPENING_MS, type Unknown, written } from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

/** What is used of a connection of the package mariadb. */
interface Connection {
  on(event: 'error' | 'end', listener: (error?: unknown) => void): unknown
  query(query: object, values: readonly unknown[]): Promise<unknown>
  end(): Promise<void>
}

/** What is used of the package mariadb. */
export interface MariadbModule {
  createConnection(settings: object): Promise<Connection>
}

const HIDDEN =
  'A pool or connection of the package mariadb keeps its settings to itself: give Holdfast the address (Holdfast.connect), or a pool of mysql2'

/** @throws TypeError for a pool or a connection of the package mariadb */
export function refuseMariadb(client: Unknown): void {
  if (hasMethods(client, ['query', 'batch', 'importFile', 'escapeId'])) throw new TypeError(HIDDEN)
}

/** A driver for an address. `settings` is called for each connection. */
export function mariadbDriver(
  library: MariadbModule,
  address: MysqlAddress,
  settings: () => Unknown,
): SqlDriver {
  const { host = 'localhost', port = 3_306 } = address
  return {
    name: 'mariadb',
    dialect: 'mysql',
    address: written('mysql', address),
    connect: async (limitMs = OPENING_MS, signal) => {
      const given = settings()
      const socket = host.startsWith('/') ? connect(host) : connect({ host, port, noDelay: true })
      const connecting = library.createConnection({ ...given, ...oursOver(socket, limitMs) })
      return open(connecting, socket, { limitMs, signal })
    },
  }
}

/** Over a socket of our own, since the library gives nobody its own: only so it can be cut, and lets the process end. */
function oursOver(socket: Socket, limitMs: number): object {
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
    connectTimeout: limitMs,
    logParam: false,
  }
}

async function open(
  connecting: Promise<Connection>,
  socket: Socket,
  opening: Opening,
): Promise<SqlConnection> {
  const { limitMs } = opening
  const connection = new OwnConnection({
    send: rejectingLateReplies(
      async (sql, values) => answerOf(await (await connecting).query({ sql }, values)),
      limitMs,
    ),
    quit: async () => (await connecting).end(),
    cut: () => socket.destroy(),
    keepAlive: (on) => (on ? socket.ref() : socket.unref()),
  })
  const ready = connecting.then((line) => {
    for (const event of ['error', 'end'] as const) line.on(event, (error) => connection.over(error))
    return configureSession(connection, limitMs)
  })
  return connection.opened(ready, opening)
}

function answerOf(answer: unknown): SqlAnswer {
  if (Array.isArray(answer)) return { rows: answer, count: answer.length }
  return { rows: [], count: (answer as { affectedRows: number }).affectedRows }
}
