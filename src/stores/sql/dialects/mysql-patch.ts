/** The statement that edits the holders of a busy semaphore or read lock on MySQL. `rows/patches.ts` has the safety argument. */
import type { Query, RowVersion } from './dialect.ts'
import { idLiteral, literal } from './mysql.ts'

/** The entries to take off one list in `doc`, and those to append. Each is the JSON of a pair. */
export interface ListEdit {
  readonly removed: readonly string[]
  readonly added: readonly string[]
}

interface CommonPatch extends RowVersion {
  /** The JSON of the fields between the first one and the leases, as it was read and as it is to be. No braces. */
  readonly others: { readonly before: string; readonly after: string }
  readonly leases: ListEdit
  /** The holders that are added. The row must not mention them. */
  readonly newIds: readonly string[]
}

interface SemaphorePatch extends CommonPatch {
  readonly family: 'semaphore'
  /** How many permits must be available afterwards, if any are taken. */
  readonly minCount: number
}

interface ReadLockPatch extends CommonPatch {
  readonly family: 'read-write'
  readonly readers: ListEdit
  /** The end of the longest new lease, or 0. */
  readonly newEndMs: number
  /** The database's time at the last read. */
  readonly nowMs: number
}

/** A change to a row that stays right whichever other holders have come or gone since the row was read. */
export type Patch = SemaphorePatch | ReadLockPatch

const NO_EDIT: ListEdit = { removed: [], added: [] }
/** SQL for a semaphore's available permits, or NULL. In a strict `sql_mode`, casting other text would fail the statement. */
const COUNT = `IF(LEFT(doc, 5) = ${literal('{"c":')}, CAST(SUBSTRING_INDEX(SUBSTRING_INDEX(SUBSTRING(doc, 6, 20),
  ${literal('}')}, 1), ${literal(',')}, 1) AS SIGNED), NULL)`

/**
 * Builds the UPDATE, which waits for the row. Its result is whether it has written. No assignment reads a column that an
 * earlier one has set, because MySQL would then read the new value.
 */
export function buildPatch(table: string, patch: Patch): Query<boolean> {
  const { id, version, leases, newIds } = patch
  const { set, conditions } = patch.family === 'semaphore' ? semaphoreClauses(patch) : readLockClauses(patch)
  const where = [
    `id = ${idLiteral(id)}`,
    ...conditions,
    ...leases.removed.map(isPresent),
    ...newIds.map((each) => `LOCATE(${literal(JSON.stringify(each))}, doc) = 0`),
  ]
  return {
    text: `UPDATE ${table} FORCE INDEX (PRIMARY) SET ${set}, version = ${literal(version)} WHERE ${where.join(' AND ')}`,
    values: [],
    parse: ({ count }) => count > 0,
  }
}

/** The first condition rebuilds `doc` from its current holders. So it holds only if nothing else has changed. */
interface Clauses {
  readonly set: string
  readonly conditions: readonly string[]
}

function semaphoreClauses({ others, leases, minCount }: SemaphorePatch): Clauses {
  const count = `${COUNT} + ${literal(leases.removed.length - leases.added.length)}`
  const doc = (countSql: string, rest: string, edit: ListEdit): string =>
    `CONCAT(${literal('{"c":')}, ${countSql}, ${literal(rest && `,${rest}`)},
      REPLACE(${field(',"p":', entries('p', edit))}, ${literal(',"p":[]')}, ${literal('')}), ${literal('}')})`
  return {
    set: `doc = ${doc(count, others.after, leases)}`,
    conditions: [
      `doc = ${doc(COUNT, others.before, NO_EDIT)}`,
      ...(leases.added.length > 0 ? [`${count} >= ${literal(minCount)}`] : []),
    ],
  }
}

/** While readers remain, `until_ms` is not shortened, because that would mean parsing all their leases. */
function readLockClauses({ others, leases, readers, newEndMs, nowMs }: ReadLockPatch): Clauses {
  const ifFree = (edit: ListEdit, then: string, otherwise: string): string =>
    edit.added.length > 0 ? otherwise : `IF(LENGTH(${entries('h', edit)}) = 0, ${then}, ${otherwise})`
  const doc = (rest: string, readersEdit: ListEdit, edit: ListEdit): string =>
    ifFree(
      edit,
      literal(rest && `{${rest}}`),
      `CONCAT(${field('{"r":', entries('r', readersEdit))}, ${literal(rest && `,${rest}`)},
        ${field(',"h":', entries('h', edit))}, ${literal('}')})`,
    )
  const endMs = literal(newEndMs)
  return {
    set: `until_ms = ${ifFree(leases, '0', `GREATEST(until_ms, ${endMs})`)},
      gone_ms = ${ifFree(leases, others.after === '' ? literal(nowMs) : 'gone_ms', `GREATEST(gone_ms, ${endMs})`)},
      doc = ${doc(others.after, readers, leases)}`,
    conditions: [`doc = ${doc(others.before, NO_EDIT, NO_EDIT)}`, ...readers.removed.map(isPresent)],
  }
}

function isPresent(entry: string): string {
  return `LOCATE(${literal(entry)}, doc) > 0`
}

/** Returns SQL for the entries of the list under `key` after the edit, with a comma after each. */
function entries(key: string, { removed, added }: ListEdit): string {
  const start = literal(`"${key}":[`)
  const current = `IF(LOCATE(${start}, doc) = 0, ${literal('')},
    CONCAT(SUBSTRING_INDEX(SUBSTRING_INDEX(doc, ${start}, -1), ${literal(']]')}, 1), ${literal('],')}))`
  const kept = removed.reduce(
    (sql, entry) => `REPLACE(${sql}, ${literal(`${entry},`)}, ${literal('')})`,
    current,
  )
  return added.length === 0 ? kept : `CONCAT(${kept}, ${literal(`${added.join()},`)})`
}

function field(prefix: string, entriesSql: string): string {
  return `CONCAT(${literal(`${prefix}[`)}, TRIM(TRAILING ${literal(',')} FROM ${entriesSql}), ${literal(']')})`
}
