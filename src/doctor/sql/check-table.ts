/** Checks the lock table's location, privileges and storage. */
import type { DatabaseFacts, TableFacts, TableStorage } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

const LARGE_BYTES = 64 * 2 ** 20
/** A size that few rows exceed, even with their queue. */
const ROW_BYTES = 16 * 2 ** 10
const LONG_MS = 600_000
const MAX_LISTED = 10
/** The columns that every INSERT of a lock sets. */
const WRITTEN_COLUMNS = ['id', 'name', 'version', 'until_ms', 'gone_ms', 'doc']

/** Checks the table. With `readOnly`, a missing table is not reported: the cause already was. */
export function judgeTable(facts: DatabaseFacts, readOnly: boolean, find: Find): readonly Finding[] {
  if ('why' in facts.table) return []
  const table = facts.table.value
  const { storage, state } = table
  return [
    whereabouts(facts, table, find),
    ...(typeof state === 'object' && !readOnly ? [missing(table, state.missing, find)] : []),
    ...(table.sameNameTables.length > 0 ? [ambiguous(table, find)] : []),
    ...(table.skippedHooks.length > 0 ? [hooksSkipped(table, find)] : []),
    ...(table.missingPrivileges.length > 0 ? [shut(table, facts.user, find)] : []),
    ...(table.unusableReason === '' ? [] : [unfit(table, find)]),
    ...(storage !== undefined && 'value' in storage ? judgeStorage(table.name, storage.value, find) : []),
  ]
}

function whereabouts(
  { product, database, user }: DatabaseFacts,
  { name, state, storage }: TableFacts,
  find: Find,
): Finding {
  const size = storage !== undefined && 'value' in storage ? ` of ${sizeOf(storage.value.bytes)}` : ''
  const later = state === 'creatable' ? ', which the first lock will create' : ''
  const where = database === '' ? 'no database' : `database ${database}`
  return find('note', 'database-table', {
    what: `${product}, ${where}, user ${user}: the locks are in the table ${name}${size}${later}.`,
    consequence: 'programs that use another table, schema or database do not share these locks.',
    remedy: 'compare this line between programs that share locks.',
  })
}

function ambiguous({ name, sameNameTables: namesakes }: TableFacts, find: Find): Finding {
  const more = namesakes.length - MAX_LISTED
  const listed = namesakes.slice(0, MAX_LISTED).join(', ') + (more > 0 ? ` and ${String(more)} more` : '')
  return find('warning', 'table-ambiguous', {
    what: `The option table names no schema. This program uses ${name}, but the database also has ${listed}.`,
    consequence:
      'programs with another user or search_path may use another table, and hold the same locks at the same time.',
    remedy: `to share one table, stop the programs that must move, grant them access, and give all the same qualified name. To keep the tables apart, set table: '${name}' here.`,
  })
}

function hooksSkipped({ name, skippedHooks }: TableFacts, find: Find): Finding {
  return find('warning', 'client-hooks', {
    what: `The pool has hooks that Holdfast's own connections do not run (${skippedHooks.join(', ')}), and the option table names no schema.`,
    consequence: `the locks are in ${name}, even if a hook selects another schema or database.`,
    remedy: `set table: '${name}', or name another table with its schema.`,
  })
}

function missing({ name, createStatement: statement }: TableFacts, why: string, find: Find): Finding {
  return find('error', 'table-missing', {
    what: `There is no table ${name}, and it will not be created: ${why.replace(/\.$/, '')}.`,
    consequence: 'no lock can be acquired.',
    remedy: `create it once, as a user with that privilege: ${statement.replace(/\s+/g, ' ')}`,
  })
}

function shut({ name, missingPrivileges: lacking }: TableFacts, user: string, find: Find): Finding {
  const rights = lacking.join(', ')
  const onlyTidying = rights === 'DELETE'
  return find(onlyTidying ? 'warning' : 'error', 'table-rights', {
    what: `${user} lacks rights on ${name}: ${rights}.`,
    consequence: onlyTidying
      ? 'rows of locks that nobody uses any more cannot be removed.'
      : 'locks cannot be acquired, or cannot be renewed and released.',
    remedy: `GRANT ${rights} ON ${name} TO …`,
  })
}

function unfit({ name, unusableReason: why, createStatement: statement }: TableFacts, find: Find): Finding {
  return find('error', 'table-unfit', {
    what: `${name} is not usable as a lock table: ${why.replace(/\.$/, '')}.`,
    consequence: 'no lock can be acquired.',
    remedy: `rename it, and create a new one: ${statement.replace(/\s+/g, ' ')}`,
  })
}

function judgeStorage(name: string, storage: TableStorage, find: Find): readonly Finding[] {
  const { kind, bytes, rows } = storage
  const isKnown = ['logged', 'unlogged', 'InnoDB'].includes(kind)
  const unset = storage.requiredColumns.filter((column) => !WRITTEN_COLUMNS.includes(column))
  return [
    ...(unset.length > 0 ? [columnsUnset(name, unset, find)] : []),
    ...(storage.rowSecurity ? [rowSecurity(name, find)] : []),
    ...(kind === 'unlogged' ? [unlogged(name, find)] : []),
    ...(isKnown ? [] : [wrongEngine(name, kind, find)]),
    ...(bytes > LARGE_BYTES && bytes > ROW_BYTES * rows ? [grown(name, storage, find)] : []),
  ]
}

function columnsUnset(name: string, columns: readonly string[], find: Find): Finding {
  return find('error', 'table-unfit', {
    what: `${name} has NOT NULL columns without a default, which Holdfast does not set: ${columns.join(', ')}.`,
    consequence: 'no lock with a new name can be acquired.',
    remedy: 'give these columns a default, allow NULL in them, or drop them.',
  })
}

function rowSecurity(name: string, find: Find): Finding {
  return find('error', 'table-row-security', {
    what: `Row-level security is active on ${name}, and its policies do not admit all rows for this user.`,
    consequence: 'a held lock can look free, and acquiring, renewing or releasing it can fail.',
    remedy: `ALTER TABLE ${name} DISABLE ROW LEVEL SECURITY; or CREATE POLICY holdfast ON ${name} TO … USING (true), without restrictive policies.`,
  })
}

function unlogged(name: string, find: Find): Finding {
  return find('warning', 'table-unlogged', {
    what: `${name} is an UNLOGGED table.`,
    consequence:
      'after a crash it is empty, and a replica that takes over has nothing in it: every lock is free while its holder still works.',
    remedy: `ALTER TABLE ${name} SET LOGGED.`,
  })
}

function wrongEngine(name: string, engine: string, find: Find): Finding {
  return find('error', 'table-engine', {
    what: `The engine of ${name} is ${engine}, and not InnoDB.`,
    consequence:
      'it may have no transactions: multiple locks are not acquired atomically, lease.confirm() protects nothing, and a crash can empty or damage the table.',
    remedy: `ALTER TABLE ${name} ENGINE = InnoDB.`,
  })
}

function grown(name: string, { kind, bytes, rows }: TableStorage, find: Find): Finding {
  const packing = kind === 'InnoDB' ? 'OPTIMIZE TABLE' : 'VACUUM FULL'
  return find('note', 'table-grown', {
    what: `${name} has ${sizeOf(bytes)} for some ${String(rows)} rows.`,
    consequence: 'old versions of rows have piled up, and each operation takes longer.',
    remedy: `end transactions that stay open, and then ${packing} ${name} while few locks are taken.`,
  })
}

/** Reports a long transaction, which blocks cleanup of old row versions. */
export function judgeTransactions({ oldestTransactionMs }: DatabaseFacts, find: Find): readonly Finding[] {
  if ('why' in oldestTransactionMs || oldestTransactionMs.value < LONG_MS) return []
  return [
    find('note', 'old-transaction', {
      what: `A transaction has been open for ${String(Math.floor(oldestTransactionMs.value / 60_000))} minutes.`,
      consequence: 'no old version of a row can be removed meanwhile: locks that are taken often get slower.',
      remedy: 'find out whose it is, and end it.',
    }),
  ]
}

function sizeOf(bytes: number): string {
  return bytes < 2 ** 20 ? `${String(Math.ceil(bytes / 2 ** 10))} kB` : `${(bytes / 2 ** 20).toFixed(1)} MB`
}
