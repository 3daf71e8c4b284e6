import { connect, type Socket } from 'node:net'
import type { MysqlAddress } from '../../../address/sql.js'
import { MYSQL_SESSION } from './mysql-session.js'
import { OwnConnection } from './own-connection.js'
import type { SqlAnswer, SqlConnection, SqlDriver } from '../connections/port.js'
import { OPENING_MS, type Unknown, written } from './shape.js'
import { hasMethods } from '../../../has-methods.js'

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
    connect: async (limitMs = OPENING_MS) => {
      const given = settings()
      const socket = host.startsWith('/') ? connect(host) : connect({ host, port, noDelay: true })
      return open(library.createConnection({ ...given, ...oursOver(socket, limitMs) }), socket, limitMs)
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

async function open(opening: Promise<Connection>, socket: Socket, limitMs: number): Promise<SqlConnection> {
  const connection = new OwnConnection({
    send: async (sql, values) => answerOf(await (await opening).query({ sql }, values)),
    quit: async () => (await opening).end(),
    cut: () => socket.destroy(),
    keepAlive: (on) => (on ? socket.ref() : socket.unref()),
  })
  const ready = opening.then((line) => {
    for (const event of ['error', 'end'] as const) line.on(event, (error) => connection.over(error))
    return connection.run(MYSQL_SESSION, [])
  })
  return connection.opened(limitMs, ready)
}

function answerOf(answer: unknown): SqlAnswer {
  if (Array.isArray(answer)) return { rows: answer, count: answer.length }
  return { rows: [], count: (answer as { affectedRows: number }).affectedRows }
}
