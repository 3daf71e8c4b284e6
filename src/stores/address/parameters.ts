// The query parameters that Holdfast recognises for each store, except those for TLS. All others are passed
// to the driver unchanged.
//
// Never change how a parameter that selects a server, database or schema is handled. If a driver ignores such
// a parameter today, it must stay ignored. Otherwise processes that run different versions of Holdfast would
// store their locks in different places and would not exclude each other.
import { parameterValue, type Parameter } from './syntax.js'

/**
 * Describes a parameter that appears to select where locks are stored, but that some or all drivers ignore.
 */
export interface Caveat {
  /** What drivers do with the parameter. It completes the sentence "The parameter x …". */
  readonly effect: string
  /** How to get the intended effect with every driver. */
  readonly remedy: string
  /** The part of the store's address that the parameter appears to set, or the option that has its name. */
  readonly selects: 'host' | 'port' | 'database' | 'schema' | 'table' | 'option'
}

/** How the query parameters of one store are handled. */
export interface ParameterTable {
  /**
   * Parameters that are not passed to the driver, because Holdfast reads them or they belong to other tools.
   */
  readonly consumed: readonly string[]
  readonly caveats: Readonly<Record<string, Caveat>>
}

/** A warning about a valid address that may not do what its author expects. */
export interface AddressWarning {
  readonly message: string
  /**
   * Whether the warning is about which schema is used. Such a warning is unnecessary if the `table` option
   * names a schema.
   */
  readonly aboutSchema?: boolean
  /** The option that the address tries to set. The warning is unnecessary if the option has that value. */
  readonly option?: Pick<Parameter, 'name' | 'value'>
}

const SPLIT_ADVICE = 'If that moves the locks, first stop all programs that share them'
const IGNORED_EFFECT = 'is ignored'
const describeSingleDriverEffect = (driver: string): string =>
  `is ignored by every driver except ${driver}, so programs with different drivers may not share locks`
const HOST_CAVEAT = { selects: 'host', remedy: 'write the host after the //' } as const
const PORT_CAVEAT = { selects: 'port', remedy: 'write host:port' } as const
const DATABASE_CAVEAT = { selects: 'database', remedy: 'write the database after the slash' } as const
const SCHEMA_CAVEAT = {
  selects: 'schema',
  remedy: `set the table option to 'schema.holdfast_locks'. ${SPLIT_ADVICE}`,
} as const
const MYSQL_SOCKET_CAVEAT = {
  selects: 'host',
  remedy: 'write the socket as the host: mysql://%2Ftmp%2Fmysql.sock/app',
} as const

const TABLE_CAVEAT = {
  selects: 'table',
  effect: IGNORED_EFFECT,
  remedy: `use the table option, or --table in the CLI. ${SPLIT_ADVICE}`,
} as const
const OPTION_CAVEAT = { selects: 'option', effect: IGNORED_EFFECT } as const
const TOKENS_CAVEAT = { ...OPTION_CAVEAT, remedy: 'use the option, or --fencing-tokens in the CLI' } as const
const SQL_OPTION_CAVEATS = {
  table: TABLE_CAVEAT,
  fencingTokens: TOKENS_CAVEAT,
  keyPrefix: { ...OPTION_CAVEAT, remedy: `use the option, or --prefix in the CLI. ${SPLIT_ADVICE}` },
} as const

/** The recognised parameters of Redis and Valkey addresses. */
export const REDIS_PARAMETERS: ParameterTable = {
  consumed: ['username', 'password', 'family'],
  caveats: {
    host: { ...HOST_CAVEAT, effect: 'is ignored unless the driver is ioredis and the address has no host' },
    port: { ...PORT_CAVEAT, effect: 'is ignored unless the driver is ioredis and the address has no port' },
    path: {
      selects: 'host',
      effect: describeSingleDriverEffect('ioredis'),
      remedy: 'write unix:///path/to/redis.sock',
    },
    database: { ...DATABASE_CAVEAT, effect: IGNORED_EFFECT },
    fencingTokens: TOKENS_CAVEAT,
  },
}

/**
 * The recognised parameters of PostgreSQL addresses. Parameters meant for other tools must be removed,
 * because postgres.js sends unknown parameters to the server, which rejects them.
 */
export const POSTGRES_PARAMETERS: ParameterTable = {
  consumed: [
    ...Object.keys(SQL_OPTION_CAVEATS),
    ...['uselibpqcompat', 'keepalives', 'keepalives_idle', 'keepalives_interval', 'keepalives_count'],
    // Parameters of Prisma and Supabase.
    ...['schema', 'pgbouncer', 'connection_limit', 'pool_timeout', 'socket_timeout', 'statement_cache_size'],
    ...['max_connection_lifetime', 'max_idle_connection_lifetime', 'supa', 'workaround', 'pool_mode'],
    // Parameters of Rails and Heroku.
    ...['schema_search_path', 'pool', 'encoding', 'reconnect', 'timeout', 'checkout_timeout'],
    ...['reaping_frequency', 'prepared_statements', 'advisory_locks', 'statement_limit', 'min_messages'],
    // Parameters of the JDBC driver.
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
    dbname: { ...DATABASE_CAVEAT, effect: describeSingleDriverEffect('postgres.js') },
    database: { ...DATABASE_CAVEAT, effect: describeSingleDriverEffect('postgres.js') },
    search_path: {
      ...SCHEMA_CAVEAT,
      effect: describeSingleDriverEffect('postgres.js'),
      remedy: `write options=-csearch_path%3Dschema, or ${SCHEMA_CAVEAT.remedy}`,
    },
    role: { ...SCHEMA_CAVEAT, effect: describeSingleDriverEffect('postgres.js') },
    schema: { ...SCHEMA_CAVEAT, effect: IGNORED_EFFECT },
    currentSchema: { ...SCHEMA_CAVEAT, effect: IGNORED_EFFECT },
    schema_search_path: { ...SCHEMA_CAVEAT, effect: IGNORED_EFFECT },
    ...SQL_OPTION_CAVEATS,
  },
}

/**
 * The recognised parameters of MySQL and MariaDB addresses. Both drivers ignore parameters that are meant for
 * other tools.
 */
export const MYSQL_PARAMETERS: ParameterTable = {
  consumed: ['user', 'password', 'database', 'host', 'port', 'socket', ...Object.keys(SQL_OPTION_CAVEATS)],
  caveats: {
    host: { ...HOST_CAVEAT, effect: IGNORED_EFFECT },
    port: { ...PORT_CAVEAT, effect: IGNORED_EFFECT },
    database: { ...DATABASE_CAVEAT, effect: IGNORED_EFFECT },
    socket: { ...MYSQL_SOCKET_CAVEAT, effect: IGNORED_EFFECT },
    socketPath: { ...MYSQL_SOCKET_CAVEAT, effect: describeSingleDriverEffect('mysql2') },
    ...SQL_OPTION_CAVEATS,
  },
}

/** Returns the parameters to pass on to the driver. */
export function driverParameters(
  parameters: readonly Parameter[],
  { consumed }: ParameterTable,
): Parameter[] {
  return parameters.filter(({ name }) => !consumed.includes(name))
}

/**
 * Warns about query parameters, such as `host` or `schema`, that seem to choose where locks are stored but
 * that some drivers ignore. Returns one warning for each. `selected` has the host, port and database that are
 * actually used. A parameter whose value matches `selected` is harmless and causes no warning.
 */
export function caveatWarnings(
  parameters: readonly Parameter[],
  { caveats }: ParameterTable,
  selected: Readonly<Partial<Record<Caveat['selects'], string | number | undefined>>>,
): AddressWarning[] {
  return Object.entries(caveats).flatMap(([name, { effect, remedy, selects }]) => {
    const value = parameterValue(parameters, name) ?? ''
    // Do not warn about `schema=public` either, because Prisma adds it to the address of every new project.
    const isRedundant = value === String(selected[selects] ?? '') || (name === 'schema' && value === 'public')
    if (value === '' || isRedundant) return []
    return {
      message: `The parameter ${name} ${effect}: ${remedy}`,
      aboutSchema: selects === 'schema',
      ...(selects === 'option' && { option: { name, value } }),
    }
  })
}
