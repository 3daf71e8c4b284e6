// The parser for the addresses of all stores. It does no I/O.
import { describeValue } from '../../util/errors.ts'
import { parseRedisAddress, type RedisAddress } from './redis.ts'
import { parseMysqlAddress, parsePostgresAddress, type MysqlAddress, type PostgresAddress } from './sql.ts'
import { parseSqliteAddress, type SqliteAddress } from './sqlite.ts'
import { invalidAddress, splitAddress, trimEnd, stripQuotes } from './syntax.ts'
import { parseEnsembleAddress, type ZooKeeperAddress } from './zookeeper.ts'

/** The store type and loggable form of an address, as returned by {@link describeAddress}. */
export interface AddressDescription {
  /** The kind of store. Valkey counts as `redis`, and MariaDB as `mysql`. */
  readonly store: 'redis' | 'postgres' | 'mysql' | 'sqlite' | 'zookeeper' | 'memory'
  /** The servers and the database or root, without credentials: `postgres://db:5432/app`. Safe to log. */
  readonly display: string
}

/** A parsed `memory:` address, which names a store inside this process. */
export interface MemoryAddress {
  readonly store: 'memory'
  readonly display: string
  readonly warnings: readonly string[]
  /** The name under which instances in this process share the store. Empty for a private store. */
  readonly name: string
}

/** A parsed address of any supported store. */
export type Address =
  | RedisAddress
  | PostgresAddress
  | MysqlAddress
  | SqliteAddress
  | ZooKeeperAddress
  | MemoryAddress

const SUPPORTED_SCHEMES_TEXT =
  'redis://, rediss://, valkey://, valkeys://, redis+sentinel://, redis+cluster://, unix://, ' +
  'postgres://, mysql://, mariadb://, zookeeper://, zookeepers://, sqlite: or memory:'

/**
 * Patterns for common mistakes that leave an address without a known scheme, each with its error text. The
 * first match is used.
 */
const COMMON_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^$/, 'is empty'],
  [/^["'`\u201C\u2018].*\s#/s, 'ends with a comment: put the comment on a line of its own'],
  [/^["'`\u201C\u2018]/, 'begins with a quote that is not closed at the end'],
  [/^(\$|%\w+%)/, 'is a reference to a variable that was not expanded'],
  [/^[\w+]+[\r\n]+:/, 'has a line break after its scheme'],
  [/^prisma[+:]/i, "is for Prisma's own protocol: use the direct address of the database, postgres://…"],
  [
    /^[^:]*[\s=]["']?[\w+:]+:\/\//,
    'has a command or a variable name before its scheme: give only the address',
  ],
  [
    /^(?!.*:\/\/)(.*[\s,;])?(host|server|password)\s*=/is,
    'is a list of settings, but must be a URL, such as rediss://:password@host:6380 or postgres://user:password@host:5432/app',
  ],
  [/^[^:]*\.(db|sqlite3?)$/i, 'is a path: write a SQLite file as sqlite:./locks.db'],
  [/^\//, 'is a path: write a Redis socket as unix:///path/to/redis.sock'],
]

/**
 * Returns the kind of store that an address names, and a form of the address that is safe to log. It does not connect.
 * @throws TypeError for an address that `connect` would refuse as malformed
 * @category Connect to a store
 * @example
 * ```ts
 * const { store, display } = describeAddress('postgres://app:secret@db/shop?sslmode=require')
 * console.log(store, display) // postgres postgres://db:5432/shop
 * ```
 */
export function describeAddress(address: string): AddressDescription {
  const { store, display } = parseAddress(address)
  return { store, display }
}

/**
 * Parses the address of any store. `env` supplies the `PG…` variables for PostgreSQL.
 * @throws TypeError if the address is malformed. The message contains no secrets.
 */
export function parseAddress(input: string, env: NodeJS.ProcessEnv = process.env): Address {
  if (typeof input !== 'string') {
    const advice =
      (input as unknown) instanceof Object
        ? '. To use your own client or pool, call createHoldfast(client)'
        : ''
    throw invalidAddress(`must be a string, but is ${describeValue(input)}${advice}`)
  }
  const text = stripQuotes(input).replace(/^jdbc:/i, '')
  const scheme = /^([^:]*):/.exec(text)?.[1]?.toLowerCase() ?? ''
  if (scheme === 'memory') return parseMemoryAddress(trimEnd(text).slice('memory:'.length))
  if (/^sqlite3?$/.test(scheme)) return parseSqliteAddress(trimEnd(text).slice(scheme.length + 1))
  if (/^((redis|valkey)(s?(\+sentinel|\+cluster)?|\+unix|\+socket)|unix)$/.test(scheme))
    return parseRedisAddress(splitAddress(text))
  if (/^(postgres|postgresql|postgis)$/.test(scheme)) return parsePostgresAddress(splitAddress(text), env)
  if (/^(mysql2?|mariadb|trilogy)$/.test(scheme)) return parseMysqlAddress(splitAddress(text))
  if (/^zookeepers?$/.test(scheme)) return parseEnsembleAddress(splitAddress(text))
  const [, mistake] = COMMON_MISTAKES.find(([pattern]) => pattern.test(text)) ?? []
  throw invalidAddress(
    mistake ??
      `must begin with ${SUPPORTED_SCHEMES_TEXT}. For any other connection, create a client and pass it to createHoldfast(client)`,
  )
}

/**
 * Parses an address and checks its store type.
 * @throws TypeError if the address is malformed or is not for one of `stores`
 */
export function parseAddressOf<Store extends Address['store']>(
  text: string,
  ...stores: readonly Store[]
): Extract<Address, { readonly store: Store }> {
  const address = parseAddress(text)
  if (stores.some((store) => store === address.store)) return address as Extract<Address, { store: Store }>
  throw invalidAddress(`is for ${address.store}, but must be for ${stores.join(' or ')}`)
}

function parseMemoryAddress(name: string): MemoryAddress {
  const looksLikePath = /[/\\]|^[.~]|\.(db|sqlite3?|json|lock|pid)$/i.test(name)
  const message =
    'The name after memory: looks like a path, but no file is used and other processes do not see these locks. ' +
    'To share locks, use sqlite:<path>, or connect to Redis, a database or ZooKeeper'
  return { store: 'memory', display: `memory:${name}`, name, warnings: looksLikePath ? [message] : [] }
}
