import { quoteValue } from '../util/errors.ts'
import { assertString, checkBoolean, checkRange } from './option-checks.ts'

/** Options for PostgreSQL, MySQL, MariaDB and SQLite. */
export interface DatabaseOptions {
  /**
   * The name of the lock table, preferably in a schema of its own: `'locks.holdfast_locks'` on PostgreSQL. On MySQL
   * and MariaDB, a schema belongs to the whole server, so name it after the application and environment:
   * `'shop_staging_locks.holdfast_locks'`.
   *
   * Programs that use different tables do not exclude each other, so stop them all before you change this option.
   *
   * The name is case-sensitive. Use double quotes around a schema or table name that has characters other than
   * letters, digits and `_`.
   * @defaultValue `'holdfast_locks'`
   */
  readonly table?: string | undefined
  /**
   * Whether to create the lock table if it is missing, and on PostgreSQL the schema that `table` names. If this is
   * false and the table is missing, queries report no locks, and calls that write reject with an error.
   * @defaultValue `true`
   */
  readonly createTable?: boolean | undefined
  /**
   * Whether to create a SQLite file that is missing. If this and `createTable` are false, a missing file causes a
   * warning and counts as a missing table until it appears. Other databases ignore it.
   * @defaultValue `true`
   */
  readonly createFile?: boolean | undefined
  /**
   * The maximum number of connections that Holdfast opens for statements. Idle ones are closed. Range: 1 to
   * 100.
   * @defaultValue 3
   */
  readonly connections?: number | undefined
}

/** A table's name, unquoted. On MySQL and MariaDB, the schema is the database. */
export interface TableName {
  readonly schema?: string | undefined
  readonly name: string
}

/** Validated database options. */
export interface ResolvedDatabase {
  readonly table: TableName
  readonly createTable: boolean
  readonly createFile: boolean
  readonly connections: number
}

/** The options that apply only to databases. */
export const DATABASE_KEYS = ['table', 'createTable', 'createFile', 'connections'] as const

const IDENTIFIER_PATTERN = String.raw`\w+|"(?:[^"\p{Cc}]|"")+"`
const TABLE_NAME_PATTERN = new RegExp(`^(?:(${IDENTIFIER_PATTERN})\\.)?(${IDENTIFIER_PATTERN})$`, 'u')
const MAX_CONNECTIONS = 100

/**
 * Checks the options and fills in the defaults.
 * @throws TypeError or RangeError naming the option, its bound and the value
 */
export function resolveDatabase(options: DatabaseOptions): ResolvedDatabase {
  const { table, createTable = true, createFile = true, connections } = options
  checkBoolean(createTable, 'createTable')
  checkBoolean(createFile, 'createFile')
  const poolSize =
    connections === undefined ? 3 : checkRange(connections, 'connections', { min: 1, max: MAX_CONNECTIONS })
  if (!Number.isInteger(poolSize))
    throw new RangeError(`connections must be a whole number, but is ${String(connections)}`)
  return { table: parseTableName(table), createTable, createFile, connections: poolSize }
}

/** Formats a table's name in the syntax of the `table` option. */
export function formatTableName({ schema, name }: TableName): string {
  const parts = schema === undefined ? [name] : [schema, name]
  return parts.map((part) => (/^\w+$/.test(part) ? part : `"${part.replaceAll('"', '""')}"`)).join('.')
}

function parseTableName(table: unknown): TableName {
  if (table === undefined) return { name: 'holdfast_locks' }
  assertString(table, 'table')
  const [, schema, name] = TABLE_NAME_PATTERN.exec(table) ?? []
  if (name === undefined)
    throw new RangeError(
      `table must be a name or schema.name, each made of letters, digits and _ or in double quotes, but is ${quoteValue(table)}`,
    )
  return schema === undefined ? { name: unquote(name) } : { schema: unquote(schema), name: unquote(name) }
}

function unquote(identifier: string): string {
  return identifier.startsWith('"') ? identifier.slice(1, -1).replaceAll('""', '"') : identifier
}
