import type { TableFacts, TablePrivilege } from '../../../engine/facts.ts'
import { EngineError } from '../../../engine/engine.ts'
import { isTableMissing, codeOf } from '../connections/errors.ts'
import type { SqlValue } from '../connections/driver.ts'
import type { Dialect } from '../dialects/dialect.ts'
import { newVersion, rowIdOf } from '../dialects/names.ts'
import { errorMessageOf, firstRow, type RunQuery } from './query.ts'

/**
 * Permission errors: PostgreSQL's code, then those of MySQL and MariaDB for a table, column, database and global
 * privilege.
 */
const PERMISSION_DENIED_CODES: ReadonlySet<string> = new Set(['42501', '1142', '1143', '1044', '1227'])
/**
 * The error codes for a duplicate column name. Such an error proves that the user may create tables, because
 * the server checks privileges first.
 */
const DUPLICATE_COLUMN_CODES: ReadonlySet<string> = new Set(['42701', '1060'])

/** The error of MySQL and MariaDB if the client has not selected a database. */
const NO_DATABASE_CODE = '1046'

/** Their error for a required column that the INSERT does not set, which has a finding of its own. */
const NO_DEFAULT_CODE = '1364'

/** The table to probe, and how to probe it. */
export interface TableProbe {
  readonly dialect: Dialect
  /** Whether the engine creates the table if it is missing. */
  readonly createTable: boolean
  /** Whether the probe may send a CREATE TABLE to test that privilege. */
  readonly probesCreate: boolean
  /** PostgreSQL: whether the engine would have to create the table's schema too. */
  readonly isSchemaMissing: boolean
}

/**
 * Probes the user's privileges on the table without changing anything. EXPLAIN needs the same privileges as the
 * statement that it explains, and the CREATE TABLE probe always fails because it names a column twice.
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
    const error = await captureError(query, `EXPLAIN ${statement}`)
    if (isTableOrDatabaseMissing(error))
      return { missingPrivileges: [], unusableReason: '', state: await probeCreate(query, probe) }
    if (PERMISSION_DENIED_CODES.has(codeOf(error))) missingPrivileges.push(privilege)
  }
  return {
    missingPrivileges,
    unusableReason: missingPrivileges.length > 0 ? '' : await probeSchema(query, dialect),
    state: 'exists',
  }
}

/**
 * Checks that the engine's SELECT and INSERT are valid for this table. Returns the database's error message
 * if they are not, for example because of wrong columns. Otherwise returns an empty string.
 */
async function probeSchema(query: RunQuery, dialect: Dialect): Promise<string> {
  const row = { id: rowIdOf(''), name: '', version: newVersion(), untilMs: 0, goneMs: 0, doc: '' }
  for (const { text, values } of [dialect.read([row.id]), dialect.insert([row])]) {
    const error = await captureError(query, `EXPLAIN ${text}`, values)
    if (error instanceof EngineError && error.kind === 'refused' && codeOf(error) !== NO_DEFAULT_CODE)
      return errorMessageOf(error)
  }
  return ''
}

function isTableOrDatabaseMissing(error: unknown): boolean {
  return isTableMissing(error) || codeOf(error) === NO_DATABASE_CODE
}

async function probeCreate(
  query: RunQuery,
  { dialect: { table }, createTable, probesCreate, isSchemaMissing }: TableProbe,
): Promise<TableFacts['state']> {
  if (!createTable) return { missing: 'the option createTable is false' }
  if (isSchemaMissing) {
    const [mayCreate] = firstRow(
      await query("SELECT has_database_privilege(current_database(), 'CREATE')::text"),
    )
    return mayCreate === 'true'
      ? 'creatable'
      : { missing: 'its schema does not exist, and this user may not create schemas' }
  }
  if (!probesCreate) return 'creatable'
  const error = await captureError(query, `CREATE TABLE ${table} (id INT PRIMARY KEY, id INT)`)
  return DUPLICATE_COLUMN_CODES.has(codeOf(error)) ? 'creatable' : { missing: errorMessageOf(error) }
}

/** Runs a statement and returns its error, or undefined if it succeeds. */
async function captureError(
  query: RunQuery,
  statement: string,
  values?: readonly SqlValue[],
): Promise<unknown> {
  try {
    await query(statement, values)
    return undefined
  } catch (error) {
    return error
  }
}
