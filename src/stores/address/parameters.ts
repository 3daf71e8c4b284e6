// The parameters that Holdfast knows for each store, apart from those for TLS. Any other goes to the driver unchanged.
//
// A parameter that selects a server, database or schema keeps the effect it has always had with each driver, even if
// that is none. Otherwise an upgraded process would use other locks than one that is not upgraded yet.
import { parameterValue, type Parameter } from './syntax.js'

/** A parameter that does not select the locks that it seems to select, at least with some drivers. */
export interface Caveat {
  /** Continues "The parameter x …". */
  readonly effect: string
  /** The spelling that works with every driver. */
  readonly remedy: string
  /** What it seems to select. */
  readonly selects: 'host' | 'port' | 'database' | 'schema' | 'table'
}

/** What a store does with its parameters. */
export interface ParameterTable {
  /** Not passed to the driver: Holdfast reads them, or they are settings of other tools. */
  readonly consumed: readonly string[]
  readonly caveats: Readonly<Record<string, Caveat>>
}

/** Something that an address does differently than its author may expect. */
export interface AddressWarning {
  readonly message: string
  /** Whether a schema in the option `table` makes it irrelevant. */
  readonly aboutSchema?: boolean
}

const IGNORED = 'is ignored'
const readOnlyBy = (driver: string): string =>
  `is read only by ${driver}, so other clients may use other locks`
const HOST = { selects: 'host', remedy: 'write the host after the //' } as const
const PORT = { selects: 'port', remedy: 'write host:port' } as const
const DATABASE = { selects: 'database', remedy: 'write the database after the slash' } as const
const SCHEMA = {
  selects: 'schema',
  remedy: "name the schema in the option table: 'schema.holdfast_locks'",
} as const
const MYSQL_SOCKET = {
  selects: 'host',
  remedy: 'write the socket as the host: mysql://%2Ftmp%2Fmysql.sock/app',
} as const

const TABLE = {
  selects: 'table',
  effect: IGNORED,
  remedy: 'use the option table, or --table in the shell',
} as const

/** Redis and Valkey. */
export const REDIS_PARAMETERS: ParameterTable = {
  consumed: ['username', 'password', 'family'],
  caveats: {
    host: { ...HOST, effect: 'is read only by ioredis, and only if the address has no host' },
    port: { ...PORT, effect: 'is read only by ioredis, and only if the address has no port' },
    path: { selects: 'host', effect: readOnlyBy('ioredis'), remedy: 'write unix:///path/to/redis.sock' },
    database: { ...DATABASE, effect: IGNORED },
  },
}

/** PostgreSQL. postgres.js sends parameters that it does not know to the server, which refuses those of other tools. */
export const POSTGRES_PARAMETERS: ParameterTable = {
  consumed: [
    ...[
      'table',
      'uselibpqcompat',
      'keepalives',
      'keepalives_idle',
      'keepalives_interval',
      'keepalives_count',
    ],
    // Prisma and Supabase
    ...['schema', 'pgbouncer', 'connection_limit', 'pool_timeout', 'socket_timeout', 'statement_cache_size'],
    ...['max_connection_lifetime', 'max_idle_connection_lifetime', 'supa', 'workaround', 'pool_mode'],
    // Rails and Heroku
    ...['schema_search_path', 'pool', 'encoding', 'reconnect', 'timeout', 'checkout_timeout'],
    ...['reaping_frequency', 'prepared_statements', 'advisory_locks', 'statement_limit', 'min_messages'],
    // JDBC
    ...[
      'currentSchema',
      'ApplicationName',
      'loginTimeout',
      'connectTimeout',
      'socketTimeout',
      'tcpKeepAlive',
    ],
    ...['prepareThreshold', 'reWriteBatchedInserts', 'stringtype', 'useUnicode', 'characterEncoding'],
  ],
  caveats: {
    dbname: { ...DATABASE, effect: readOnlyBy('postgres.js') },
    database: { ...DATABASE, effect: readOnlyBy('postgres.js') },
    search_path: {
      ...SCHEMA,
      effect: readOnlyBy('postgres.js'),
      remedy: `write options=-csearch_path%3Dschema, or ${SCHEMA.remedy}`,
    },
    role: { ...SCHEMA, effect: readOnlyBy('postgres.js') },
    schema: { ...SCHEMA, effect: IGNORED },
    currentSchema: { ...SCHEMA, effect: IGNORED },
    schema_search_path: { ...SCHEMA, effect: IGNORED },
    table: TABLE,
  },
}

/** MySQL and MariaDB. Both drivers skip the settings of other tools. */
export const MYSQL_PARAMETERS: ParameterTable = {
  consumed: ['user', 'password', 'database', 'host', 'port', 'socket', 'table'],
  caveats: {
    host: { ...HOST, effect: IGNORED },
    port: { ...PORT, effect: IGNORED },
    database: { ...DATABASE, effect: IGNORED },
    socket: { ...MYSQL_SOCKET, effect: IGNORED },
    socketPath: { ...MYSQL_SOCKET, effect: readOnlyBy('mysql2') },
    table: TABLE,
  },
}

/** The parameters that go to the driver. */
export function driverParameters(
  parameters: readonly Parameter[],
  { consumed }: ParameterTable,
): Parameter[] {
  return parameters.filter(({ name }) => !consumed.includes(name))
}

/** Warns about each parameter with a caveat, unless it repeats what the rest of the address has `selected`. */
export function caveatWarnings(
  parameters: readonly Parameter[],
  { caveats }: ParameterTable,
  selected: Readonly<Partial<Record<Caveat['selects'], string | number | undefined>>>,
): AddressWarning[] {
  return Object.entries(caveats).flatMap(([name, { effect, remedy, selects }]) => {
    const value = parameterValue(parameters, name) ?? ''
    // Prisma writes `schema=public` into every new project.
    const isRedundant = value === String(selected[selects] ?? '') || (name === 'schema' && value === 'public')
    if (value === '' || isRedundant) return []
    return { message: `The parameter ${name} ${effect}: ${remedy}`, aboutSchema: selects === 'schema' }
  })
}
