import { warn } from '../../diagnostics.js'
import { formatTableName, type TableName } from '../../options/database-options.js'
import { EngineError } from '../../engine/engine.js'
import { ignoreWriteConflict, codeOf, asNotApplied } from './connections/errors.js'
import type { Connections } from './connections/connections.js'
import type { SqlDriver } from './connections/driver.js'
import type { Dialect, Query } from './dialects/dialect.js'
import {
  locateOnMysql,
  locateOnPostgres,
  POSTGRES_DATABASE,
  TEMPORARY_SCHEMA,
  type SchemaResolution,
} from './dialects/locate.js'
import { mysqlDialect } from './dialects/mysql.js'
import { postgresDialect } from './dialects/postgres.js'
import { addIfNew } from '../../util/objects.js'

/** The resolved name of the lock table, and the statements built for that name. */
export interface TableLocation {
  readonly table: TableName
  readonly dialect: Dialect
  /** PostgreSQL: the database that has the table. On MySQL and MariaDB, the schema is the database. */
  readonly database?: string | undefined
  /** Whether the catalog lists the table. Only checked on PostgreSQL, for a name without a schema. */
  readonly listed: boolean
  /** Tables of the same name in other schemas. Empty if the option `table` names a schema. */
  readonly sameNameTables: readonly string[]
  /** Pool hooks that could have selected another schema. Empty if the option `table` names a schema. */
  readonly skippedHooks: readonly string[]
}

/** The part of a driver that the locator needs. */
export type LocatorDriver = Pick<SqlDriver, 'dialect' | 'skippedHooks'>

const DIALECTS = {
  postgres: { quote: '"', dialectFor: postgresDialect, locate: locateOnPostgres },
  mysql: { quote: '`', dialectFor: mysqlDialect, locate: locateOnMysql },
}
const INSUFFICIENT_PRIVILEGE = '42501'
const MAX_LISTED = 3

/**
 * Resolves the schema of the lock table and pins it, so that neither a pooler's nor a transaction's search path can
 * redirect statements to another table. It picks the table that the server would choose for the unqualified name.
 */
export class TableLocator {
  readonly #connections: Connections
  readonly #driver: LocatorDriver
  readonly #configured: TableName
  readonly #warned = new Set<string>()
  #location: TableLocation | undefined
  #resolving: Promise<TableLocation> | undefined

  constructor(connections: Connections, driver: LocatorDriver, table: TableName) {
    this.#connections = connections
    this.#driver = driver
    this.#configured = table
    if (table.schema !== undefined && driver.dialect === 'mysql') this.#location = this.#locationOf(table)
  }

  /** The result of the last {@link resolve}. On MySQL and MariaDB, a qualified name is known from the start. */
  get location(): TableLocation | undefined {
    return this.#location
  }

  /** Locates the table for all further statements, and warns if other programs may use another one. @throws EngineError */
  resolve(): Promise<TableLocation> {
    this.#resolving ??= this.inspect()
      .then((location) => {
        this.#location = location
        this.#warnAbout(location)
        return location
      })
      .finally(() => {
        this.#resolving = undefined
      })
    return this.#resolving
  }

  /** Locates the table without side effects. A schema that is in use is kept while it has the table. @throws EngineError */
  async inspect(): Promise<TableLocation> {
    if (this.#configured.schema !== undefined) return this.#location ?? this.#qualified()
    const { name } = this.#configured
    const {
      schema: first,
      candidates,
      database,
    } = await this.#query(DIALECTS[this.#driver.dialect].locate(name))
    const schema = candidates.find((candidate) => candidate === this.#location?.table.schema) ?? first
    const others = candidates.filter((candidate) => candidate !== schema)
    return {
      ...this.#locationOf({ schema, name }),
      database,
      listed: others.length < candidates.length,
      sameNameTables: others.map((other) => formatTableName({ schema: other, name })),
      skippedHooks: this.#driver.skippedHooks?.() ?? [],
    }
  }

  async #qualified(): Promise<TableLocation> {
    const { database } = await this.#query(POSTGRES_DATABASE)
    return { ...this.#locationOf(this.#configured), database }
  }

  async #query({ text, values, parse }: Query<SchemaResolution>): Promise<SchemaResolution> {
    for (;;) {
      const attempt = { sent: false }
      try {
        return parse(await this.#connections.run({ text, values, onSend: () => (attempt.sent = true) }))
      } catch (error) {
        // Some shared servers hide their catalogs. Locks still work there, by the unqualified name.
        if (attempt.sent && codeOf(error) === INSUFFICIENT_PRIVILEGE)
          return { schema: undefined, candidates: [] }
        if (error instanceof EngineError) throw asNotApplied(error)
        ignoreWriteConflict(error)
      }
    }
  }

  #locationOf(table: TableName): TableLocation {
    const { quote, dialectFor } = DIALECTS[this.#driver.dialect]
    const parts = table.schema === undefined ? [table.name] : [table.schema, table.name]
    const quoted = parts.map((part) => quote + part.replaceAll(quote, quote + quote) + quote)
    return {
      table,
      dialect: dialectFor(quoted.join('.')),
      listed: false,
      sameNameTables: [],
      skippedHooks: [],
    }
  }

  #warnAbout({ table, sameNameTables, skippedHooks }: TableLocation): void {
    const tableName = formatTableName(table)
    if (table.schema === TEMPORARY_SCHEMA && this.#driver.dialect === 'postgres')
      this.#warnOnce(
        'HOLDFAST_AMBIGUOUS_TABLE',
        `search_path begins with pg_temp, so each connection gets its own temporary lock table, and locks are not mutually exclusive. Name a schema: table: 'public.${table.name}'.`,
      )
    if (table.schema === undefined && this.#driver.dialect === 'postgres')
      this.#warnOnce(
        'HOLDFAST_AMBIGUOUS_TABLE',
        `The schema of the lock table ${tableName} cannot be determined, so each statement follows search_path. Name the schema, as in table: 'public.${table.name}'.`,
      )
    else if (sameNameTables.length > 0)
      this.#warnOnce('HOLDFAST_AMBIGUOUS_TABLE', ambiguousTableMessage(tableName, sameNameTables))
    if (skippedHooks.length > 0)
      this.#warnOnce(
        'HOLDFAST_POOL_HOOK',
        `Holdfast opens its own connections and does not run the pool's hooks (${skippedHooks.join(', ')}), so it uses the lock table ${tableName} even if a hook selects another schema or database. ` +
          `To keep this table, set table: '${tableName}'; to use another one, name it with its schema.`,
      )
  }

  #warnOnce(code: string, message: string): void {
    if (addIfNew(this.#warned, code)) warn(code, message)
  }
}

function ambiguousTableMessage(tableName: string, others: readonly string[]): string {
  const more = others.length - MAX_LISTED
  const listed = others.slice(0, MAX_LISTED).join(', ') + (more > 0 ? ` and ${String(more)} more` : '')
  return (
    `This program uses the lock table ${tableName}, but the database also has ${listed}. Programs with different tables do not exclude each other. ` +
    `To share one table, stop the programs that must move, grant them access, and give all the same qualified name, such as table: '${others[0] ?? tableName}'. ` +
    `To keep the tables apart, set table: '${tableName}' here.`
  )
}
