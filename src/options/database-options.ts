import { describe, inRange } from './option-checks.js'

/** Options for PostgreSQL, MySQL and MariaDB. */
export interface DatabaseOptions {
  /**
   * The lock table, optionally schema-qualified. Programs with different tables do not exclude each other.
   * @defaultValue `'holdfast_locks'`
   */
  readonly table?: string | undefined
  /** Whether to create the table if it is missing. @defaultValue `true` */
  readonly createTable?: boolean | undefined
  /** The most connections Holdfast opens for statements; idle ones are closed. 1…100. @defaultValue 3 */
  readonly connections?: number | undefined
}

/** Validated database options. */
export interface ResolvedDatabase {
  readonly table: readonly string[]
  readonly createTable: boolean
  readonly connections: number
}

/** The options that apply only to databases. */
export const DATABASE_KEYS = ['table', 'createTable', 'connections'] as const

const TABLE = /^\w+(\.\w+)?$/
const MOST = 100

/**
 * Checks the options and fills in the defaults.
 * @throws TypeError or RangeError naming the option, its bound and the value
 */
export function resolveDatabase({ table, createTable, connections }: DatabaseOptions): ResolvedDatabase {
  if (createTable !== undefined && typeof createTable !== 'boolean')
    throw new TypeError(`createTable must be a boolean, but is ${describe(createTable)}`)
  const most = connections === undefined ? 3 : inRange(connections, 'connections', { min: 1, max: MOST })
  if (!Number.isInteger(most))
    throw new RangeError(`connections must be a whole number, but is ${String(connections)}`)
  return { table: tableParts(table), createTable: createTable ?? true, connections: most }
}

function tableParts(table: unknown = 'holdfast_locks'): readonly string[] {
  if (typeof table !== 'string') throw new TypeError(`table must be a string, but is ${describe(table)}`)
  if (TABLE.test(table)) return table.split('.')
  throw new RangeError(
    `table must be made of letters, digits and _, perhaps with a schema and a dot before it, but is ${JSON.stringify(table)}`,
  )
}
