import type { TableFacts, TablePrivilege } from '../../../engine/facts.js'
import { EngineError } from '../../../engine/engine.js'
import { isTableMissing, codeOf } from '../connections/errors.js'
import type { SqlValue } from '../connections/driver.js'
import type { Dialect } from '../dialects/dialect.js'
import { newVersion, rowIdOf } from '../dialects/names.js'
import { errorMessageOf, type RunQuery } from './query.js'

/** PostgreSQL; a table, a column, a database, and a right for the whole server on MySQL and MariaDB. */
const PERMISSION_DENIED: ReadonlySet<string> = new Set(['42501', '1142', '1143', '1044', '1227'])
/** A column that is named twice, which the database sees when it has looked at the rights. */
const DUPLICATE_COLUMN: ReadonlySet<string> = new Set(['42701', '1060'])

/** MySQL and MariaDB, if the client has not said which one. */
const NO_DATABASE = '1046'

/** The table as it is tried. */
export interface TableProbe {
  /** Makes the statements of locks. */
  readonly dialect: Dialect
  /** Whether the engine makes it when it is missed. */
  readonly createTable: boolean
  /** Whether it may be tried if a missing table can be made. */
  readonly probesCreate: boolean
}

/**
 * Tries what the user may do with the table. Nothing is done: a statement that is only explained needs the same rights, and would hit
 * no row; and no table has two columns of one name.
 */
export async function probeAccess(
  query: RunQuery,
  probe: TableProbe,
): Promise<Pick<TableFacts, 'state' | 'missingPrivileges' | 'unusableReason'>> {
  const { dialect } = probe
  const { table } = dialect
  const statements: Readonly<Record<TablePrivilege, string>> = {
    SELECT: `SELECT id FROM ${table} WHERE 1 = 0`,
    INSERT: `INSERT INTO ${table} (id, name, version, until_ms, gone_ms, doc) VALUES ('', '', 0, 0, 0, '')`,
    UPDATE: `UPDATE ${table} SET version = 0 WHERE 1 = 0`,
    DELETE: `DELETE FROM ${table} WHERE 1 = 0`,
  }
  const missingPrivileges: TablePrivilege[] = []
  for (const [privilege, statement] of Object.entries(statements) as [TablePrivilege, string][]) {
    const error = await errorFrom(query, `EXPLAIN ${statement}`)
    if (isMissing(error))
      return { missingPrivileges: [], unusableReason: '', state: await probeCreate(query, probe) }
    if (PERMISSION_DENIED.has(codeOf(error))) missingPrivileges.push(privilege)
  }
  return {
    missingPrivileges,
    unusableReason: missingPrivileges.length > 0 ? '' : await probeSchema(query, dialect),
    state: 'exists',
  }
}

/** Whether locks could look for a row and add it: somebody may have made the table with other columns, or without its key. */
async function probeSchema(query: RunQuery, dialect: Dialect): Promise<string> {
  const row = { id: rowIdOf(''), name: '', version: newVersion(), untilMs: 0, goneMs: 0, doc: '' }
  for (const { text, values } of [dialect.read([row.id]), dialect.insert([row])]) {
    const error = await errorFrom(query, `EXPLAIN ${text}`, values)
    if (error instanceof EngineError && error.kind === 'refused') return errorMessageOf(error)
  }
  return ''
}

function isMissing(error: unknown): boolean {
  return isTableMissing(error) || codeOf(error) === NO_DATABASE
}

async function probeCreate(
  query: RunQuery,
  { dialect: { table }, createTable, probesCreate }: TableProbe,
): Promise<TableFacts['state']> {
  if (!createTable) return { missing: 'the option createTable is false' }
  if (!probesCreate) return 'creatable'
  const error = await errorFrom(query, `CREATE TABLE ${table} (id INT PRIMARY KEY, id INT)`)
  return DUPLICATE_COLUMN.has(codeOf(error)) ? 'creatable' : { missing: errorMessageOf(error) }
}

/** What a statement is refused with; undefined: it is not. */
async function errorFrom(query: RunQuery, statement: string, values?: readonly SqlValue[]): Promise<unknown> {
  try {
    await query(statement, values)
    return undefined
  } catch (error) {
    return error
  }
}
