/**
 * What an [exchange](./exchanges.ts) is on PostgreSQL. An UPDATE of MySQL returns no row, so the model decides on a read as
 * usual. But instead of comparing the version, the write is a patch: it waits for the row, and removes and adds only the
 * group's own leases. A patch:
 *
 * - admits nobody beyond the limit or beside a writer. It moves the counter by one for each permit, takes none that is not
 *   left, and writes nothing if more has changed than the other holders. It also replaces the version.
 * - may be repeated or arrive late. It removes only entries that are as they were read, and adds no id that the row mentions.
 * - answers no refusal, which the other holders' changes may have made wrong.
 */
import { countOf } from '../../../engine/model/count.ts'
import { FREE, withoutExpired } from '../../../engine/model/state.ts'
import { FOREVER_MS, MAX_EXPIRY_MS, type Row, type RowId, type RowsSnapshot } from '../dialects/dialect.ts'
import type { ListEdit, Patch } from '../dialects/mysql-patch.ts'
import { newVersion, reservationIdOf } from '../dialects/names.ts'
import { decode, encode } from './codec.ts'
import type { Decision, RowOutcome } from './decision.ts'
import { holdersToExchange } from './exchanges.ts'

type Entry = readonly [key: string, value: number]

/** Each removal nests the statement deeper. A group with more changes is large enough to be worth a transaction. */
const MAX_CHANGES = 50
/** A patch may leave `until_ms` at the end of a released lease. If the other readers crash, a writer of 0.3.0 waits for it. */
const MAX_RELEASED_LEASE_MS = 30_000

/** Returns the patch for a decision's writes. Returns undefined unless they are all ordinary grants and releases. */
export function patchOf({ nowMs, results, outcomes }: Decision, snapshot: RowsSnapshot): Patch | undefined {
  const writes = results.filter((result) => result.writes)
  const holders = holdersToExchange(writes.map(({ request }) => request))
  const [outcome] = outcomes
  if (holders === undefined || outcome?.row === undefined) return undefined
  const { key, row, after } = outcome
  const { family, returned } = holders
  const newIds = holders.wanted.map(({ id }) => id)
  const isOrdinary =
    writes.every(
      ({ reply }) => 'outcome' in reply && ['granted', 'released'].includes(String(reply.outcome)),
    ) &&
    newIds.every((id) => !row.doc.includes(JSON.stringify(id))) &&
    (family === 'semaphore' ? keepsTotal(outcome, row) : admitsReaders(row, nowMs))
  if (!isOrdinary) return undefined

  const [before, next] = [partsOf(row.doc, family), partsOf(encode(after).doc, family)]
  const leases = editOf(before.leases, next.leases)
  if (!before.endsWithLeases || leases.removed.length + leases.added.length > MAX_CHANGES) return undefined
  const others = { before: before.others, after: next.others }
  const common = { id: key.id, version: newVersion(), others, leases, newIds }
  if (family === 'semaphore')
    return { ...common, family, minCount: isReserved(key.id, snapshot) ? (countOf(after) ?? 0) : 0 }

  // The entry of a reader whose lease has expired stays, because that reader may have been granted again.
  const leaving = before.readers.filter(([id]) => returned.includes(id))
  const endsLongLease = before.leases.some(
    (entry) => entry[1] > nowMs + MAX_RELEASED_LEASE_MS && leases.removed.includes(JSON.stringify(entry)),
  )
  if (leaving.length < returned.length || endsLongLease) return undefined
  const readers = editOf(
    leaving,
    newIds.map((id) => [id, 1]),
  )
  const newEnds = next.leases.filter((entry) => leases.added.includes(JSON.stringify(entry)))
  const newEndMs = Math.ceil(Math.max(0, ...newEnds.map(([, endMs]) => endMs)))
  return {
    ...common,
    family,
    readers,
    newEndMs,
    nowMs,
  }
}

/** Whether the row has a counter that neither expires nor could overflow, and whose total and its record stay the same. */
function keepsTotal({ before, after }: RowOutcome, row: Row): boolean {
  const [old, next] = [before, after].map(({ value, permits }) =>
    value?.kind === 'count' ? JSON.stringify([value.count + (permits?.size ?? 0), value.option]) : undefined,
  )
  return row.untilMs === FOREVER_MS && /^\{"c":-?\d{1,15}[,}]/.test(row.doc) && old === next
}

/** Whether the row is empty, has only tombstones, or has readers with a lease. */
function admitsReaders({ doc, untilMs }: Row, nowMs: number): boolean {
  if (doc.startsWith('{"r":')) return untilMs > nowMs && untilMs < MAX_EXPIRY_MS && doc.includes('"h":[')
  return doc === '' || (doc.startsWith('{"t":') && !doc.includes('"h":['))
}

/** While permits are reserved, a patch must leave as many as the model did. */
function isReserved(id: RowId, { rows, nowMs }: RowsSnapshot): boolean {
  const row = rows.get(reservationIdOf(id))
  return withoutExpired(row === undefined ? FREE : decode(row), nowMs).reservation !== undefined
}

interface Parts {
  readonly readers: readonly Entry[]
  readonly leases: readonly Entry[]
  /** The JSON of the remaining fields, without braces. */
  readonly others: string
  readonly endsWithLeases: boolean
}

function partsOf(doc: string, family: Patch['family']): Parts {
  const [head, list] = family === 'semaphore' ? ['c', 'p'] : ['r', 'h']
  const fields = JSON.parse(doc || '{}') as Readonly<Record<string, readonly Entry[] | undefined>>
  const others = Object.entries(fields).filter(([key]) => key !== head && key !== list)
  return {
    readers: fields['r'] ?? [],
    leases: fields[list] ?? [],
    others: JSON.stringify(Object.fromEntries(others)).slice(1, -1),
    endsWithLeases: !(list in fields) || Object.keys(fields).at(-1) === list,
  }
}

function editOf(before: readonly Entry[], after: readonly Entry[]): ListEdit {
  const textsOf = (list: readonly Entry[]): Set<string> => new Set(list.map((entry) => JSON.stringify(entry)))
  const [old, next] = [textsOf(before), textsOf(after)]
  return { removed: [...old.difference(next)], added: [...next.difference(old)] }
}
