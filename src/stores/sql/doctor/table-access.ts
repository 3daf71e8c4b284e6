import type { TableFacts, TablePrivilege } from '../../../engine/facts.js'
import { EngineError } from '../../../engine/engine.js'
import { isTableMissing, codeOf } from '../connections/errors.js'
import type { SqlValue } from '../connections/driver.js'
import type { Dialect } from '../dialects/dialect.js'
import { newVersion, rowOf } from '../dialects/names.js'
import { whyOf, type Ask } from './query.js'

/** PostgreSQL; a table, a column, a database, and a right for the whole server on MySQL and MariaDB. */
const DENIED: ReadonlySet<string> = new Set(['42501', '1142', '1143', '1044', '1227'])
/** A column that is named twice, which the database sees when it has looked at the rights. */
const TWICE: ReadonlySet<string> = new Set(['42701', '1060'])

/** MySQL and MariaDB, if the client has not said which one. */
const NO_DATABASE = '1046'

/** The table as it is tried. */
export interface TriedTable {
  /** Makes the statements of locks. */
  readonly dialect: Dialect
  /** Whether the engine makes it when it is missed. */
  readonly createTable: boolean
  /** Whether it may be tried if a missing table can be made. */
  readonly tries: boolean
}

/**
 * Tries what the user may do with the table. Nothing is done: a statement that is only explained needs the same rights, and would hit
 * no row; and no table has two columns of one name.
 */
export async function tryAccess(
  ask: Ask,
  tried: TriedTable,
): Promise<Pick<TableFacts, 'state' | 'missingPrivileges' | 'unusableReason'>> {
  const { dialect } = tried
  const { table } = dialect
  const statements: Readonly<Record<TablePrivilege, string>> = {
    SELECT: `SELECT id FROM ${table} WHERE 1 = 0`,
    INSERT: `INSERT INTO ${table} (id, name, version, until_ms, gone_ms, doc) VALUES ('', '', 0, 0, 0, '')`,
    UPDATE: `UPDATE ${table} SET version = 0 WHERE 1 = 0`,
    DELETE: `DELETE FROM ${table} WHERE 1 = 0`,
  }
  const lacking: TablePrivilege[] = []
  for (const [right, statement] of Object.entries(statements) as [TablePrivilege, string][]) {
    const error = await refusal(ask, `EXPLAIN ${statement}`)
    if (isMissed(error))
      return { missingPrivileges: [], unusableReason: '', state: await tryMaking(ask, tried) }
    if (DENIED.has(codeOf(error))) lacking.push(right)
  }
  return {
    missingPrivileges: lacking,
    unusableReason: lacking.length > 0 ? '' : await tryFit(ask, dialect),
    state: 'exists',
  }
}

/** Whether locks could look for a row and add it: somebody may have made the table with other columns, or without its key. */
async function tryFit(ask: Ask, dialect: Dialect): Promise<string> {
  const row = { id: rowOf(''), name: '', version: newVersion(), untilMs: 0, goneMs: 0, text: '' }
  for (const { text, values } of [dialect.look([row.id]), dialect.insert([row])]) {
    const error = await refusal(ask, `EXPLAIN ${text}`, values)
    if (error instanceof EngineError && error.kind === 'refused') return whyOf(error)
  }
  return ''
}

function isMissed(error: unknown): boolean {
  return isTableMissing(error) || codeOf(error) === NO_DATABASE
}

async function tryMaking(
  ask: Ask,
  { dialect: { table }, createTable, tries }: TriedTable,
): Promise<TableFacts['state']> {
  if (!createTable) return { missing: 'the option createTable is false' }
  if (!tries) return 'creatable'
  const error = await refusal(ask, `CREATE TABLE ${table} (id INT PRIMARY KEY, id INT)`)
  return TWICE.has(codeOf(error)) ? 'creatable' : { missing: whyOf(error) }
}

/** What a statement is refused with; undefined: it is not. */
async function refusal(ask: Ask, statement: string, values?: readonly SqlValue[]): Promise<unknown> {
  try {
    await ask(statement, values)
    return undefined
  } catch (error) {
    return error
  }
}
