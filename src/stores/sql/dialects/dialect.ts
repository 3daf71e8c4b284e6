import type { StatementResult, SqlValue } from '../connections/driver.js'

/** A statement, and what its answer means. */
export interface Query<R> {
  readonly text: string
  readonly values: readonly SqlValue[]
  readonly parse: (result: StatementResult) => R
}

/** Which row: the SHA-256 of the name, in hexadecimal digits. */
export type RowId = string

/** A row as it was read. */
export interface Row {
  /** Another number after each write. */
  readonly version: number
  readonly untilMs: number
  readonly doc: string
}

/** Rows at one moment, by the database's clock. Those that are not there are missing. */
export interface RowsSnapshot {
  readonly nowMs: number
  readonly rows: ReadonlyMap<RowId, Row>
}

/** What a row says at one moment. */
export interface RowSnapshot extends Pick<RowsSnapshot, 'nowMs'> {
  /** Undefined: it is not there. */
  readonly row: Omit<Row, 'version'> | undefined
}

/** What the columns of a row say. */
export interface RowColumns {
  /** The end of the value; 0: there is none. */
  readonly untilMs: number
  /** From then on the row says nothing any more. */
  readonly goneMs: number
  readonly doc: string
}

/** A row as it is to be written. */
export interface NewRow extends RowColumns {
  readonly id: RowId
  /** For people who look at the table. */
  readonly name: string
  readonly version: number
}

/** A notification for the waiters of a row. */
export interface Notification {
  readonly channel: string
  readonly payload: string
}

/** One version of a row. */
export interface RowVersion {
  readonly id: RowId
  readonly version: number
}

/** The grant of a lock that is presumed to be free. */
export interface Grant extends Omit<NewRow, 'untilMs' | 'goneMs'> {
  readonly leaseMs: number
}

/** A compare-and-set: the row gets `version` only if it still has the version `expected`. */
export interface CompareAndSet extends RowVersion {
  readonly expected: number
}

/** New contents for a row. The messages are sent with the commit if the row is marked as awaited. */
export interface Update extends CompareAndSet, RowColumns {
  readonly notifications: readonly Notification[]
}

/** The end of a row's lease. */
export interface Release extends Omit<Update, 'untilMs'> {
  /** False lets the commit return before it is on disk. */
  readonly durable: boolean
}

/** Extends a row's lease to at least `leaseMs` from now. */
export interface Renewal extends CompareAndSet {
  readonly leaseMs: number
}

/**
 * Builds one statement that writes several rows, given in the order of their ids, and returns the ids that it wrote.
 * It never waits for a row that another transaction has locked. If it cannot write some of the rows, it either skips
 * them, or writes none and fails with a write conflict or a lock error.
 */
export type Write<R> = (rows: readonly R[]) => Query<ReadonlySet<RowId>>

/** A row that another program may want to list. */
export interface NamedRow {
  readonly id: RowId
  /** Undefined if the row has no value, like that of a free fenced lock. */
  readonly name: string | undefined
}

/** The statements of one kind of database. Each statement is atomic. */
export interface Dialect {
  /** The table's quoted name, as the statements have it. */
  readonly table: string
  /** Creates the table if it does not exist. */
  readonly create: string
  /** Reads rows and the time. The text of a row that still has its cached version is not transferred. */
  read(ids: readonly RowId[], cached?: ReadonlyMap<RowId, CachedDoc>): Query<RowsSnapshot>
  /** Reads only the time, which needs no table. */
  readTime(): Query<RowsSnapshot>
  /** Reads rows and locks them, in the order of their ids, until the transaction ends. Fails after waiting `waitMs` for one. */
  lock(ids: readonly RowId[], waitMs: number): Query<RowsSnapshot>
  /** Adds rows that do not exist. */
  readonly insert: Write<NewRow>
  readonly update: Write<Update>
  /** Grants locks whose rows hold nothing any more and have no reservation. */
  readonly take: Write<Grant>
  /** Ends leases that have not expired. */
  readonly release: Write<Release>
  /** Extends leases that have not expired. */
  readonly renew: Write<Renewal>
  /** Writes a row, whatever is in it. */
  upsert(row: Omit<NewRow, 'untilMs' | 'goneMs'>, ttlMs: number): Query<void>
  /** The next rows in the order of their ids. Rows without a value count too, so that no statement scans the whole table. */
  listNames(after: RowId): Query<readonly NamedRow[]>
  /** The next rows that have been empty for an hour, in the order of their ids. */
  listStale(after: RowId): Query<readonly RowVersion[]>
  /** Deletes rows that still have these versions. Treats locked rows as a {@link Write} does. */
  remove(rows: readonly RowVersion[]): Query<void>
}

/** The text that a row had at one version. */
export type CachedDoc = Pick<Row, 'version' | 'doc'>

/** A statement that is built when it is sent, because only then is the table's schema known. */
export type Statement<R> = (dialect: Dialect) => Query<R>

/** The statements of a database that has notifications. */
export interface NotificationStatements {
  /** Marks a row as awaited for the next minute, so that its writers notify. Returns false if the row is locked. */
  markAwaited(row: Pick<NewRow, 'id' | 'name' | 'version'>): Statement<boolean>
  notify(notification: Notification): Query<void>
}

/** How many rows are listed or removed at a time. */
export const PAGE_SIZE = 500
/** The table keeps an emptied row for so long, since most locks are taken again. */
export const EMPTY_ROW_RETENTION_MS = 3_600_000
/** Where somebody waits, the row says so for this long. */
export const AWAITED_MARK_MS = 60_000

/** The end of a value that never expires. */
export const FOREVER_MS: number = Number.MAX_SAFE_INTEGER
/** The latest end of a lease. A longer lease is cut to this, so that it is not read back as one without expiry. */
export const MAX_EXPIRY_MS: number = FOREVER_MS - 1

/** Parses the columns time, id, version, end and text. Drivers return numbers as number, string or bigint. */
export function parseSnapshot(
  { rows }: StatementResult,
  cached?: ReadonlyMap<RowId, CachedDoc>,
): RowsSnapshot {
  const found = new Map<RowId, Row>()
  let nowMs = Infinity
  for (const [time, hex, version, untilMs, docCell] of rows) {
    nowMs = Math.min(nowMs, Number(time))
    if (hex === null) continue
    const id = cellToString(hex)
    const doc = (docCell === null ? cached?.get(id)?.doc : undefined) ?? cellToString(docCell)
    found.set(id, { version: Number(version), untilMs: Number(untilMs), doc })
  }
  return { nowMs, rows: found }
}

/** Parses the columns id and name. */
export function parseNames({ rows }: StatementResult): readonly NamedRow[] {
  return rows.map(([id, name]) => ({
    id: cellToString(id),
    name: name === null ? undefined : cellToString(name),
  }))
}

/** Drivers return a column as text or as UTF-8 bytes. */
function cellToString(cell: unknown): string {
  return Buffer.isBuffer(cell) ? cell.toString() : String(cell)
}
