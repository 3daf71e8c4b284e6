import type { Clock } from '../../../util/clock.js'
import { SqlConflict, codeOf } from '../connections/errors.js'
import type {
  CachedDoc,
  Dialect,
  RowsSnapshot,
  Notification,
  RowId,
  RowVersion,
  Write,
} from '../dialects/dialect.js'
import type { Table } from '../table.js'
import { Batcher, type SharedStatement } from './batcher.js'
import type { StatementTracker } from './send-tracker.js'

/** The rows that each write statement takes. */
export type WriteRows = {
  readonly [Kind in 'insert' | 'update' | 'take' | 'release' | 'renew']: Parameters<Dialect[Kind]>[0][number]
}

/** A row to read, with its text if that is cached. */
export interface RowRead {
  readonly id: RowId
  readonly cached?: CachedDoc | undefined
}

type Writes = { readonly [Kind in keyof WriteRows]: Write<WriteRows[Kind]> }
type SharedWrite<Row> = SharedStatement<Row, ReadonlySet<RowId>>

/** An id and a few numbers. */
const ROW_BYTES = 200
/** PostgreSQL's `program_limit_exceeded`, which fails a commit whose NOTIFY does not fit into the queue. */
const QUEUE_FULL = '54000'
const MUTED_MS = 5_000

/** Reads and writes single rows through statements that they share with other rows. */
export class RowStatements {
  readonly #table: Table
  readonly #clock: Clock
  readonly #batcher: Batcher
  readonly #read: SharedStatement<readonly RowRead[], RowsSnapshot>
  readonly #writes: { readonly [Kind in keyof WriteRows]: SharedWrite<WriteRows[Kind]> }
  #mutedUntilMs = -Infinity

  constructor(table: Table, clock: Clock, connections: number) {
    this.#table = table
    this.#clock = clock
    this.#batcher = new Batcher(connections)
    this.#read = {
      send: (items, options) => {
        const rows = items.flat()
        const cached = rows.flatMap(({ id, cached: doc }) => (doc === undefined ? [] : [[id, doc] as const]))
        return table.readRows([...new Set(rows.map(({ id }) => id))], options, new Map(cached))
      },
      sizeOf: (rows) => rows.length * ROW_BYTES,
      splitsOnContention: false,
    }
    // A shortcut that fails is followed by a shared read, which sorts out the rows faster than splitting would.
    this.#writes = {
      insert: this.#shared('insert', true),
      update: this.#shared('update', true),
      take: this.#shared('take', false),
      release: this.#shared('release', false),
      renew: this.#shared('renew', false),
    }
  }

  /** Reads rows at one moment. The result may contain other rows too. Undefined: nothing was read. */
  read(rows: readonly RowRead[], tracker: StatementTracker): Promise<RowsSnapshot | undefined> {
    return this.#batcher.submit(this.#read, rows, tracker)
  }

  /** Resolves to whether the row was written. */
  async write<Kind extends keyof WriteRows>(
    kind: Kind,
    row: WriteRows[Kind],
    tracker: StatementTracker,
  ): Promise<boolean> {
    const written = (await this.#batcher.submit(this.#writes[kind], row, tracker))?.has(row.id) === true
    if (!written) tracker.recordNoWrite()
    return written
  }

  /** Sends a message about a row that was not written. It may be lost, since waiters also poll. */
  async notify(notification: Notification): Promise<void> {
    const { notifications } = this.#table
    if (notifications !== undefined)
      await this.#table.run(() => notifications.notify(notification)).catch(() => undefined)
  }

  /** Whether writes should carry messages. */
  get notifies(): boolean {
    return this.#table.notifications !== undefined && this.#clock.now() >= this.#mutedUntilMs
  }

  /**
   * Turns the failure of a write whose messages did not fit into the server's queue into a write conflict. The write is
   * then retried, without messages. @throws always
   */
  rethrow(error: unknown, rows: readonly object[]): never {
    const notified = rows.some(
      (row) => 'notifications' in row && Array.isArray(row.notifications) && row.notifications.length > 0,
    )
    if (!notified || codeOf(error) !== QUEUE_FULL) throw error
    this.#mutedUntilMs = this.#clock.now() + MUTED_MS
    throw new SqlConflict('write-conflict', error)
  }

  #shared<Kind extends keyof WriteRows>(
    kind: Kind,
    splitsOnContention: boolean,
  ): SharedWrite<WriteRows[Kind]> {
    return {
      send: (rows, options) =>
        this.#table
          .run((dialect: Writes) => dialect[kind](inLockOrder(rows)), options)
          .catch((error: unknown) => this.rethrow(error, rows)),
      sizeOf: (row) =>
        ROW_BYTES + ('doc' in row ? row.doc.length : 0) + ('name' in row ? row.name.length : 0),
      splitsOnContention,
    }
  }
}

/** Sorts rows by id. All statements lock in this order, so that they do not deadlock with each other. */
export function inLockOrder<Row extends Pick<RowVersion, 'id'>>(rows: readonly Row[]): readonly Row[] {
  return [...rows].sort((one, other) => (one.id < other.id ? -1 : 1))
}
