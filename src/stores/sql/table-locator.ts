import { warn } from '../../diagnostics.ts'
import { formatTableName, type TableName } from '../../options/database-options.ts'
import { EngineError, asNotApplied } from '../../engine/engine.ts'
import { ignoreWriteConflict, codeOf } from './connections/errors.ts'
import type { Connections } from './connections/connections.ts'
import type { SqlDriver } from './connections/driver.ts'
import type { Dialect, Query } from './dialects/dialect.ts'
import {
  findSchemaOnPostgres,
  locateOnMysql,
  locateOnPostgres,
  TEMPORARY_SCHEMA,
  type SchemaResolution,
} from './dialects/locate.ts'
import { mysqlDialect } from './dialects/mysql.ts'
import { postgresDialect } from './dialects/postgres.ts'
import type { SqliteDriver } from './sqlite-driver.ts'
import { addIfNew } from '../../util/objects.ts'

/** The resolved name of the lock table, and the statements built for that name. */
export interface TableLocation {
  readonly table: TableName
  readonly dialect: Dialect
  /** PostgreSQL: the database that has the table. On MySQL and MariaDB, the schema is the database. */
  readonly database?: string | undefined
  /** PostgreSQL: the statement that creates the schema which the option `table` names, if that is missing. */
  readonly createSchema?: string | undefined
  /**
   * Whether PostgreSQL's catalog shows that the table exists. Always false on MySQL, and if the configured
   * name includes a schema.
   */
  readonly listed: boolean
  /** Tables of the same name in other schemas. Empty if the option `table` names a schema. */
  readonly sameNameTables: readonly string[]
  /**
   * The connection hooks of the user's pool. Holdfast does not run them, so if one changes the search path,
   * Holdfast may use a different schema than the application. Empty if the `table` option includes a schema.
   */
  readonly skippedHooks: readonly string[]
}

/** The part of a driver that the locator needs. */
export type LocatorDriver = Pick<SqlDriver, 'dialect' | 'skippedHooks'> | SqliteDriver

const DIALECTS = {
  postgres: { quote: '"', dialectFor: postgresDialect, locate: locateOnPostgres },
  mysql: { quote: '`', dialectFor: mysqlDialect, locate: locateOnMysql },
}
const INSUFFICIENT_PRIVILEGE = '42501'
const MAX_LISTED_TABLES = 3

/**
 * Resolves the schema of the lock table and pins it, so that neither a pooler's nor a transaction's search path can
 * redirect statements to another table. It picks the table that the server would choose for the unqualified name.
 */
export class TableLocator {
  readonly #connections: Connections
  readonly #driver: LocatorDriver
  readonly #configuredName: TableName
  readonly #warnedCodes = new Set<string>()
  #location: TableLocation | undefined
  #pendingResolve: Promise<TableLocation> | undefined

  constructor(connections: Connections, driver: LocatorDriver, table: TableName) {
    this.#connections = connections
    this.#driver = driver
    this.#configuredName = table
    if (driver.dialect === 'sqlite' || (table.schema !== undefined && driver.dialect === 'mysql'))
      this.#location = this.#buildLocation(table)
  }

  /**
   * The result of the last {@link resolve}. The constructor already sets it on SQLite, and on MySQL and
   * MariaDB if the configured table name includes a database.
   */
  get location(): TableLocation | undefined {
    return this.#location
  }

  /**
   * Locates the lock table and stores the result for all later statements. Emits a warning if other programs
   * may be using a different lock table.
   * @throws EngineError
   */
  resolve(): Promise<TableLocation> {
    this.#pendingResolve ??= this.inspect()
      .then((location) => {
        this.#location = location
        this.#warnIfAmbiguous(location)
        return location
      })
      .finally(() => {
        this.#pendingResolve = undefined
      })
    return this.#pendingResolve
  }

  /**
   * Looks up which schema contains the lock table, preferring the schema that is already in use. Unlike
   * {@link resolve}, this does not store the result and emits no warnings.
   *
   * @throws EngineError
   */
  async inspect(): Promise<TableLocation> {
    const { dialect } = this.#driver
    const { schema: namedSchema, name } = this.#configuredName
    if (dialect === 'postgres' && namedSchema !== undefined) return this.#locateInSchema(namedSchema)
    if (dialect === 'sqlite' || namedSchema !== undefined)
      return this.#location ?? this.#buildLocation(this.#configuredName)
    const { schema: defaultSchema, candidates, database } = await this.#query(DIALECTS[dialect].locate(name))
    const schema = candidates.find((candidate) => candidate === this.#location?.table.schema) ?? defaultSchema
    const otherSchemas = candidates.filter((candidate) => candidate !== schema)
    return {
      ...this.#buildLocation({ schema, name }),
      database,
      listed: otherSchemas.length < candidates.length,
      sameNameTables: otherSchemas.map((otherSchema) => formatTableName({ schema: otherSchema, name })),
      skippedHooks: this.#driver.skippedHooks?.() ?? [],
    }
  }

  async #locateInSchema(namedSchema: string): Promise<TableLocation> {
    const { schema, database } = await this.#query(findSchemaOnPostgres(namedSchema))
    const location = { ...this.#buildLocation(this.#configuredName), database }
    if (schema !== undefined || namedSchema === TEMPORARY_SCHEMA) return location
    return { ...location, createSchema: `CREATE SCHEMA IF NOT EXISTS ${quoteIdentifier(namedSchema, '"')}` }
  }

  async #query({ text, values, parse }: Query<SchemaResolution>): Promise<SchemaResolution> {
    for (;;) {
      const attempt = { sent: false }
      try {
        return parse(await this.#connections.run({ text, values, onSend: () => (attempt.sent = true) }))
      } catch (error) {
        // Some shared hosting servers deny access to the system catalogs. Fall back to the table name without
        // a schema.
        if (attempt.sent && codeOf(error) === INSUFFICIENT_PRIVILEGE)
          return { schema: undefined, candidates: [] }
        if (error instanceof EngineError) throw asNotApplied(error)
        ignoreWriteConflict(error)
      }
    }
  }

  #buildLocation(table: TableName): TableLocation {
    const driver = this.#driver
    const { quote, dialectFor } =
      driver.dialect === 'sqlite' ? { quote: '"', dialectFor: driver.dialectFor } : DIALECTS[driver.dialect]
    const parts = table.schema === undefined ? [table.name] : [table.schema, table.name]
    const quotedParts = parts.map((part) => quoteIdentifier(part, quote))
    return {
      table,
      dialect: dialectFor(quotedParts.join('.')),
      listed: false,
      sameNameTables: [],
      skippedHooks: [],
    }
  }

  #warnIfAmbiguous({ table, sameNameTables, skippedHooks }: TableLocation): void {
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
          `To keep this table, set table: '${tableName}'; to use another one, name it with its schema, but first stop all programs that share these locks.`,
      )
  }

  #warnOnce(code: string, message: string): void {
    if (addIfNew(this.#warnedCodes, code)) warn(code, message)
  }
}

/** Quotes one part of a name for a statement. */
export function quoteIdentifier(name: string, quote: string): string {
  return quote + name.replaceAll(quote, quote + quote) + quote
}

function ambiguousTableMessage(tableName: string, otherTables: readonly string[]): string {
  const omittedCount = otherTables.length - MAX_LISTED_TABLES
  const tableList =
    otherTables.slice(0, MAX_LISTED_TABLES).join(', ') +
    (omittedCount > 0 ? ` and ${String(omittedCount)} more` : '')
  return (
    `This program uses the lock table ${tableName}, but the database also has ${tableList}. Programs with different tables can hold the same lock at once. ` +
    `To share one table, stop the programs that use the other tables and grant them access to the shared one. Then set the same schema and table in every program, such as table: '${otherTables[0] ?? tableName}'. ` +
    `To keep the tables apart, set table: '${tableName}' here.`
  )
}
