import { GOODBYE_MS, OwnConnection, type Opening } from './base-connection.js'
import { PACKAGES } from './packages.js'
import type { SqlAnswer, SqlDriver, SqlValue } from '../connections/driver.js'
import { PostgresSession } from './postgres-session.js'
import {
  isObject,
  limitInMs,
  OPENING_MS,
  type Unknown,
  type Whereabouts,
  word,
  written,
} from './client-settings.js'
import { hasMethods } from '../../../util/objects.js'

type Rows = readonly unknown[][] & { readonly count: number | null }

interface Query {
  values(): Promise<Rows>
  cancel(): Promise<unknown>
  /** The backend's key data, once the query is sent. */
  readonly state?: { readonly pid: number } | null
  /** Once it is sent. The library itself lets the process end only where a connection is not reserved. */
  readonly connection?: { unref?(): void }
}

/** One connection of postgres.js. */
interface Reserved {
  unsafe(text: string, values: readonly SqlValue[], options: object): Query
}

/** What is used of an instance of postgres.js. */
interface Sql {
  reserve(): Promise<Reserved>
  end(options: { readonly timeout: number }): Promise<void>
}

/** What is used of the package postgres. */
export interface PostgresModule {
  readonly default: (address: string | object, settings?: object) => Sql
}

/** Makes an instance with the user's settings, and ours over them. */
type Make = (ours: object) => Sql

/** What decides where a connection goes and who is there. */
const TAKEN = [
  ...['host', 'port', 'path', 'database', 'user', 'pass', 'ssl', 'sslnegotiation', 'socket', 'connection'],
  ...['target_session_attrs', 'channel_binding', 'require_auth', 'keep_alive'],
]

/** One connection, that never ends by itself, for statements without names. The socket lets the process end. */
const OURS = {
  ...{ max: 1, idle_timeout: 0, max_lifetime: 0, unref_sockets: true, query_timeout: 0, queue_timeout: 0 },
  ...{ prepare: false, fetch_types: false, cancel_timeout: GOODBYE_MS / 1_000 },
}

const OLD =
  'Up to version 3 postgres.js answers before a statement is surely kept: install version 4 of the package postgres'
const MISSING =
  "The package 'postgres' cannot be found from where Holdfast is installed: install it there, too"

/**
 * A driver with the settings of an instance of postgres.js; undefined: it is something else. No I/O.
 * @throws TypeError for version 3
 */
export function postgresDriverOf(client: Unknown): SqlDriver | undefined {
  const { options } = client
  if (!isObject(options) || !hasMethods(client, ['unsafe', 'reserve', 'listen'])) return undefined
  if (!('scheduler' in options)) throw new TypeError(OLD)
  const taken: Unknown = Object.fromEntries(TAKEN.map((name) => [name, options[name]]))
  const { path, host, port, database } = options
  const whereabouts = { host: first(path) ?? first(host), port: first(port), database: first(database) }
  const driver = postgresDriver(whereabouts, async () => {
    const library = await installed()
    return (ours) => library.default({ ...taken, ...ours })
  })
  const lifetime = options['max_lifetime']
  const poolLifetimeMs = (): number | undefined =>
    limitInMs(typeof lifetime === 'function' ? Reflect.apply(lifetime, options, []) : lifetime)
  return { ...driver, poolLifetimeMs }
}

/** A driver for where `make` connects to. */
export function postgresDriver(whereabouts: Whereabouts, make: () => Promise<Make>): SqlDriver {
  return {
    name: 'postgres',
    dialect: 'postgres',
    address: written('postgres', whereabouts),
    connect: async (limitMs = OPENING_MS, signal) =>
      new PostgresJsConnection(await make()).open({ limitMs, signal }),
  }
}

async function installed(): Promise<PostgresModule> {
  const library = await PACKAGES.postgres()
  if (library === undefined) throw new TypeError(MISSING)
  return library as PostgresModule
}

/** Of several servers the first one. */
function first(value: unknown): string | undefined {
  return word(Array.isArray(value) ? value[0] : value)
}

class PostgresJsConnection extends OwnConnection {
  readonly #session: PostgresSession
  readonly #listeners: ((channel: string, payload: string) => void)[] = []

  constructor(make: Make) {
    let last: Query | undefined
    const query = async (text: string, values: readonly SqlValue[], simple: boolean): Promise<Rows> => {
      last = (await reserved).unsafe(text, values, { simple })
      return last.values()
    }
    const session = new PostgresSession({
      send: async (text, values) => answerOf(await query(text, values, false)),
      sendScript: (text) => query(text, [], true),
      processId: () => last?.state?.pid,
    })
    const sql = make({
      ...OURS,
      onnotice: session.onNotice,
      onclose: (_id: number, error: unknown) => this.over(error),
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
      cut: () => void end(),
      keepAlive: (on) => on || last?.connection?.unref?.(),
    })
    this.#session = session
  }

  open(opening: Opening): Promise<this> {
    return this.opened(this.#session.configure(opening.limitMs), opening)
  }

  onMessage(listener: (channel: string, payload: string) => void): void {
    this.#listeners.push(listener)
  }
}

function answerOf(rows: Rows): SqlAnswer {
  return { rows, count: rows.count ?? 0 }
}
