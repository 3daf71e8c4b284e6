import { describeValue, checkRange } from './option-checks.js'

/** Options for PostgreSQL, MySQL and MariaDB. */
export interface DatabaseOptions {
  /**
   * The lock table, preferably with its schema: `'public.holdfast_locks'`. Programs with different tables do not
   * exclude each other. Case matters. Put a part with characters other than letters, digits and `_` in double quotes.
   * @defaultValue `'holdfast_locks'`
   */
  readonly table?: string | undefined
  /**
   * Whether to create the table if it is missing. If false, reads of a missing table find nothing, and writes reject.
   * @defaultValue `true`
   */
  readonly createTable?: boolean | undefined
  /** The most connections Holdfast opens for statements; idle ones are closed. 1…100. @defaultValue 3 */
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
  readonly connections: number
}

/** The options that apply only to databases. */
export const DATABASE_KEYS = ['table', 'createTable', 'connections'] as const

const IDENTIFIER = String.raw`\w+|"(?:[^"\p{Cc}]|"")+"`
const TABLE_NAME = new RegExp(`^(?:(${IDENTIFIER})\\.)?(${IDENTIFIER})$`, 'u')
const MAX_CONNECTIONS = 100

/**
 * Checks the options and fills in the defaults.
 * @throws TypeError or RangeError naming the option, its bound and the value
 */
export function resolveDatabase({ table, createTable, connections }: DatabaseOptions): ResolvedDatabase {
  if (createTable !== undefined && typeof createTable !== 'boolean')
    throw new TypeError(`createTable must be a boolean, but is ${describeValue(createTable)}`)
  const poolSize =
    connections === undefined ? 3 : checkRange(connections, 'connections', { min: 1, max: MAX_CONNECTIONS })
  if (!Number.isInteger(poolSize))
    throw new RangeError(`connections must be a whole number, but is ${String(connections)}`)
  return { table: parseTableName(table), createTable: createTable ?? true, connections: poolSize }
}

/** Writes a table's name as the option `table` accepts it. */
export function formatTableName({ schema, name }: TableName): string {
  const parts = schema === undefined ? [name] : [schema, name]
  return parts.map((part) => (/^\w+$/.test(part) ? part : `"${part.replaceAll('"', '""')}"`)).join('.')
}

function parseTableName(table: unknown = 'holdfast_locks'): TableName {
  if (typeof table !== 'string') throw new TypeError(`table must be a string, but is ${describeValue(table)}`)
  const [, schema, name] = TABLE_NAME.exec(table) ?? []
  if (name === undefined)
    throw new RangeError(
      `table must be a name or schema.name, each made of letters, digits and _ or in double quotes, but is ${JSON.stringify(table)}`,
    )
  return schema === undefined ? { name: unquote(name) } : { schema: unquote(schema), name: unquote(name) }
}

function unquote(part: string): string {
  return part.startsWith('"') ? part.slice(1, -1).replaceAll('""', '"') : part
}
