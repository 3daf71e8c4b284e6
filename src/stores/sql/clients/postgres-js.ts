import { CLOSE_TIMEOUT_MS, BaseConnection, type ConnectOptions } from './base-connection.js'
import { PACKAGES } from './packages.js'
import type { StatementResult, SqlDriver, SqlValue } from '../connections/driver.js'
import { PostgresSession } from './postgres-session.js'
import {
  isObject,
  secondsToLimitMs,
  CONNECT_TIMEOUT_MS,
  type UnknownObject,
  type SqlEndpoint,
  settingToString,
  formatAddress,
} from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

type PostgresJsRows = readonly unknown[][] & { readonly count: number | null }

interface PostgresJsQuery {
  values(): Promise<PostgresJsRows>
  cancel(): Promise<unknown>
  /** The backend's key data, once the query is sent. */
  readonly state?: { readonly pid: number } | null
  /** Once it is sent. The library itself lets the process end only where a connection is not reserved. */
  readonly connection?: { unref?(): void }
}

/** One connection of postgres.js. */
interface ReservedConnection {
  unsafe(text: string, values: readonly SqlValue[], options: object): PostgresJsQuery
}

/** What is used of an instance of postgres.js. */
interface Sql {
  reserve(): Promise<ReservedConnection>
  end(options: { readonly timeout: number }): Promise<void>
}

/** What is used of the package postgres. */
export interface PostgresModule {
  readonly default: (address: string | object, settings?: object) => Sql
}

/** Makes an instance with the user's settings, and ours over them. */
type CreateInstance = (overrides: object) => Sql

/** What decides where a connection goes and who is there. */
const COPIED_SETTINGS = [
  ...['host', 'port', 'path', 'database', 'user', 'pass', 'ssl', 'sslnegotiation', 'socket', 'connection'],
  ...['target_session_attrs', 'channel_binding', 'require_auth', 'keep_alive'],
]

/** One connection, that never ends by itself, for statements without names. The socket lets the process end. */
const OVERRIDES = {
  ...{ max: 1, idle_timeout: 0, max_lifetime: 0, unref_sockets: true, query_timeout: 0, queue_timeout: 0 },
  ...{ prepare: false, fetch_types: false, cancel_timeout: CLOSE_TIMEOUT_MS / 1_000 },
}

const VERSION_TOO_OLD =
  'Up to version 3 postgres.js answers before a statement is surely kept: install version 4 of the package postgres'
const PACKAGE_MISSING =
  "The package 'postgres' cannot be found from where Holdfast is installed: install it there, too"

/**
 * A driver with the settings of an instance of postgres.js; undefined: it is something else. No I/O.
 * @throws TypeError for version 3
 */
export function postgresDriverOf(client: UnknownObject): SqlDriver | undefined {
  const { options } = client
  if (!isObject(options) || !hasMethods(client, ['unsafe', 'reserve', 'listen'])) return undefined
  if (!('scheduler' in options)) throw new TypeError(VERSION_TOO_OLD)
  const copied: UnknownObject = Object.fromEntries(COPIED_SETTINGS.map((name) => [name, options[name]]))
  const { path, host, port, database } = options
  const endpoint = {
    host: firstSetting(path) ?? firstSetting(host),
    port: firstSetting(port),
    database: firstSetting(database),
  }
  const driver = postgresDriver(endpoint, async () => {
    const library = await loadPostgres()
    return (overrides) => library.default({ ...copied, ...overrides })
  })
  const lifetime = options['max_lifetime']
  const poolLifetimeMs = (): number | undefined =>
    secondsToLimitMs(typeof lifetime === 'function' ? Reflect.apply(lifetime, options, []) : lifetime)
  return { ...driver, poolLifetimeMs }
}

/** A driver for where `make` connects to. */
export function postgresDriver(endpoint: SqlEndpoint, create: () => Promise<CreateInstance>): SqlDriver {
  return {
    name: 'postgres',
    dialect: 'postgres',
    address: formatAddress('postgres', endpoint),
    connect: async (timeoutMs = CONNECT_TIMEOUT_MS, signal) =>
      new PostgresJsConnection(await create()).open({ timeoutMs, signal }),
  }
}

async function loadPostgres(): Promise<PostgresModule> {
  const library = await PACKAGES.postgres()
  if (library === undefined) throw new TypeError(PACKAGE_MISSING)
  return library as PostgresModule
}

/** Of several servers the first one. */
function firstSetting(value: unknown): string | undefined {
  return settingToString(Array.isArray(value) ? value[0] : value)
}

class PostgresJsConnection extends BaseConnection {
  readonly #session: PostgresSession
  readonly #listeners: ((channel: string, payload: string) => void)[] = []

  constructor(create: CreateInstance) {
    let last: PostgresJsQuery | undefined
    const query = async (
      text: string,
      values: readonly SqlValue[],
      simple: boolean,
    ): Promise<PostgresJsRows> => {
      last = (await reserved).unsafe(text, values, { simple })
      return last.values()
    }
    const session = new PostgresSession({
      send: async (text, values) => toResult(await query(text, values, false)),
      sendScript: (text) => query(text, [], true),
      processId: () => last?.state?.pid,
    })
    const sql = create({
      ...OVERRIDES,
      onnotice: session.onNotice,
      onclose: (_id: number, error: unknown) => this.markClosed(error),
      onnotify: (channel: string, payload: string) => {
        for (const listener of this.#listeners) listener(channel, payload)
      },
    })
    const reserved = sql.reserve()
    const end = (): Promise<void> => sql.end({ timeout: 0 })
    super({
      send: session.send,
      quit: end,
      cancel: () => last?.cancel() ?? end(),
      destroy: () => void end(),
      keepAlive: (on) => on || last?.connection?.unref?.(),
    })
    this.#session = session
  }

  open(options: ConnectOptions): Promise<this> {
    return this.awaitHandshake(this.#session.configure(options.timeoutMs), options)
  }

  onNotification(listener: (channel: string, payload: string) => void): void {
    this.#listeners.push(listener)
  }
}

function toResult(rows: PostgresJsRows): StatementResult {
  return { rows, count: rows.count ?? 0 }
}
