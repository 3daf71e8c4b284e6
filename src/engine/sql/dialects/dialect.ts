import type { SqlAnswer, SqlValue } from '../connections/port.js'

/** A statement, and what its answer means. */
export interface Query<R> {
  readonly text: string
  readonly values: readonly SqlValue[]
  readonly read: (answer: SqlAnswer) => R
}

/** Which row: the SHA-256 of the name, in hexadecimal digits. */
export type RowId = string

/** A row as it was read. */
export interface Row {
  /** Another number after each write. */
  readonly version: number
  readonly untilMs: number
  readonly text: string
}

/** Rows at one moment, by the database's clock. Those that are not there are missing. */
export interface Look {
  readonly nowMs: number
  readonly rows: ReadonlyMap<RowId, Row>
}

/** What the columns of a row say. */
export interface Cells {
  /** The end of the value; 0: there is none. */
  readonly untilMs: number
  /** From then on the row says nothing any more. */
  readonly goneMs: number
  readonly text: string
}

/** A row as it is to be written. */
export interface NewRow extends Cells {
  readonly id: RowId
  /** For people who look at the table. */
  readonly name: string
  readonly version: number
}

/** What those who wait for a row are told. */
export interface Message {
  readonly channel: string
  readonly payload: string
}

/** A row that is written without having been read, since its version is known. */
export interface Ending extends Omit<NewRow, 'untilMs' | 'name'> {
  readonly was: number
  readonly message: Message | undefined
}

/** A row that another program may want to list. */
export interface NamedRow {
  readonly id: RowId
  readonly name: string
}

/** The statements of one kind of database. Each is made whole by itself, and none relies on what a session has set. */
export interface Dialect {
  /** The table's quoted name, as the statements have it. */
  readonly table: string
  /** Makes the table; harmless where it is there. */
  readonly create: string
  /** Reads rows, and the time. */
  look(ids: readonly RowId[]): Query<Look>
  /** Reads only the time, which needs no table. */
  time(): Query<Look>
  /**
   * Writes a row if there is nothing in it any more; all ends count from now. Answers whether it did, or what is there instead;
   * undefined: that must be looked for.
   */
  take(row: NewRow, leaseMs: number): Query<boolean | Look | undefined>
  /** Writes a row if it is still the one that was read, or if there was none. Answers whether it did. */
  write(row: NewRow, was: number | undefined, message?: Message): Query<boolean>
  /** Ends the value of a row that is still the one we know. It need not reach the disk: what is lost of it ends by itself. */
  end(row: Ending): Query<boolean>
  /**
   * Raises the ends of rows that are still those we know, and their versions by a step that is that of this statement. Answers
   * which, and leaves out what somebody else has locked; undefined: some, and their versions tell which.
   */
  renew(
    rows: readonly { readonly id: RowId; readonly version: number }[],
    by: { readonly ttlMs: number; readonly step: number },
  ): Query<ReadonlySet<RowId> | undefined>
  /** Keeps others from writing these rows until our transaction ends. They are locked in the order of their ids. */
  lock(ids: readonly RowId[]): Query<void>
  /** Writes a row, whatever is in it. */
  put(row: Omit<NewRow, 'untilMs' | 'goneMs'>, ttlMs: number): Query<void>
  /** Rows with a value, in the order of their ids. That leaves out free fenced locks, whose tokens stay for ever. */
  page(after: RowId): Query<readonly NamedRow[]>
  /** Rows that have said nothing for an hour, and how to remove them. */
  stale(): Query<readonly { readonly id: RowId; readonly version: number }[]>
  remove(rows: readonly { readonly id: RowId; readonly version: number }[]): Query<void>
}

/** A statement that is built when it is sent, because only then is the table's schema known. */
export type Statement<R> = (dialect: Dialect) => Query<R>

/** The statements of a database that has notifications. */
export interface Messages {
  /** Marks a row as awaited for the next minute, so that its writers notify. */
  await(row: Pick<NewRow, 'id' | 'name' | 'version'>): Statement<void>
  tell(message: Message): Query<void>
}

/** How many rows are listed or removed at a time. */
export const PAGE = 500
/** The table keeps an emptied row for so long, since most locks are taken again. */
export const KEPT_MS = 3_600_000
/** Where somebody waits, the row says so for this long. */
export const AWAITED_MS = 60_000

/** A driver gives numbers as it likes: as number, string or bigint. */
export function lookIn({ rows }: SqlAnswer, decode: (text: unknown) => string = String): Look {
  const found = rows.filter(([, id]) => id !== null)
  return {
    nowMs: rows.reduce((earliest, [nowMs]) => Math.min(earliest, Number(nowMs)), Infinity),
    rows: new Map(
      found.map(([, id, version, untilMs, text]) => [
        String(id),
        { version: Number(version), untilMs: Number(untilMs), text: decode(text) },
      ]),
    ),
  }
}
