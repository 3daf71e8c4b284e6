import type { Clock } from '../../../util/clock.js'
import { EngineError, abandonedError } from '../../../engine/engine.js'
import { SqlConflict, isContended } from '../connections/errors.js'
import type { RowsSnapshot, NewRow, Update } from '../dialects/dialect.js'
import { newVersion, escapeName } from '../dialects/names.js'
import type { RunStatement, Table } from '../table.js'
import type { AnsweredRequests } from './answered-requests.js'
import { encode } from './codec.js'
import { decide, isShared, type Decision, type RowOutcome } from './decision.js'
import type { LockWaits } from './lock-waits.js'
import { notificationsFor } from './snapshot-store.js'
import type { RequestGroup } from './row-queues.js'
import { StatementTracker } from './send-tracker.js'
import { inLockOrder, type RowStatements } from './statements.js'

/** The dependencies of {@link RowWriter}. */
export interface WriterDependencies {
  readonly clock: Clock
  readonly table: Table
  readonly statements: RowStatements
  readonly answered: AnsweredRequests
  readonly waits: LockWaits
}

/** A decision that has been committed. */
export interface Commit {
  readonly decision: Decision
  readonly rows: readonly (NewRow | (NewRow & Update))[]
}

/**
 * After this many write conflicts on a shared row, the writer locks the row. Otherwise processes with lower latency
 * could win every time.
 */
const MAX_CONFLICTS = 3
/**
 * Once a row has been locked for this long, the writer queues for the row lock on the server. Otherwise overlapping
 * transactions could starve the writer.
 */
const QUEUE_AFTER_MS = 50

/** Writes decisions: by compare-and-set in a shared statement if possible, otherwise in a transaction. */
export class RowWriter {
  readonly #deps: WriterDependencies

  constructor(deps: WriterDependencies) {
    this.#deps = deps
  }

  /** Resolves to undefined if nothing was written, because of contention or an abandoned request. */
  async write(group: RequestGroup, decision: Decision, snapshot: RowsSnapshot): Promise<Commit | undefined> {
    const { clock, statements } = this.#deps
    const { conflicts, lockedSinceMs } = group.contention
    const isLocked = clock.now() - lockedSinceMs >= QUEUE_AFTER_MS
    const hasRepeatedConflicts = conflicts >= MAX_CONFLICTS && decision.outcomes.some(isShared)
    const pendingCommit =
      isLocked || hasRepeatedConflicts ? this.#waitAndWrite(group, decision, snapshot) : undefined
    if (pendingCommit !== undefined) return pendingCommit
    if (hasRepeatedConflicts && !isLocked) return this.#lockAndWrite(group, snapshot, 0)
    const rows = this.#rowsOf(decision)
    const [row] = rows
    if (row === undefined || rows.length > 1) return this.#transaction(group, () => Promise.resolve(decision))
    const tracker = trackWritingRequests(decision)
    const written = await ('expected' in row
      ? statements.write('update', row, tracker)
      : statements.write('insert', row, tracker))
    return written ? { decision, rows } : undefined
  }

  /**
   * Waits on the server for the row locks and then writes. Returns undefined if waiting cannot help or is not allowed
   * now.
   */
  #waitAndWrite(
    group: RequestGroup,
    { outcomes }: Decision,
    snapshot: RowsSnapshot,
  ): Promise<Commit | undefined> | undefined {
    const { waits } = this.#deps
    // Waiting helps only if the lock is held: only holders call confirm(), so nothing keeps locking a free row.
    const heldRow = outcomes.find(({ before }) => before.value !== undefined || before.fair !== undefined)
    if (heldRow === undefined) return undefined
    const isRenewal = group.pending().some((request) => request.isRenewal)
    return waits.tryWait({ id: heldRow.key.id, isRenewal, isShared: isShared(heldRow) }, () =>
      this.#lockAndWrite(group, snapshot, waits.waitMs),
    )
  }

  /** Locks the rows and decides again, so that no other writer can come between the read and the write. */
  #lockAndWrite(group: RequestGroup, snapshot: RowsSnapshot, waitMs: number): Promise<Commit | undefined> {
    const ids = inLockOrder(group.rows).map(({ id }) => id)
    return this.#transaction(group, async (run) => {
      new StatementTracker(group.pending(), 'read').recordSend()
      const lockedSnapshot = await run((dialect) => dialect.lock(ids, waitMs))
      // Reservations are advisory, so the reservation rows from the earlier read are recent enough.
      const otherRows = [...snapshot.rows].filter(([id]) => !ids.includes(id))
      return decide(group.rows, group.pending(), {
        ...lockedSnapshot,
        rows: new Map([...otherRows, ...lockedSnapshot.rows]),
      })
    })
  }

  async #transaction(
    group: RequestGroup,
    decideIn: (run: RunStatement) => Promise<Decision>,
  ): Promise<Commit | undefined> {
    const { table, statements } = this.#deps
    const allRequests = new StatementTracker(group.pending(), 'read')
    let tracker = allRequests
    let rows: Commit['rows'] = []
    const work = async (run: RunStatement): Promise<Commit> => {
      const decision = await decideIn(run)
      tracker = trackWritingRequests(decision)
      rows = this.#rowsOf(decision)
      throwIfAbandoned(tracker)
      await writeAll(rows, run)
      throwIfAbandoned(tracker)
      // Only the COMMIT can make the writes take effect.
      tracker.recordSend()
      return { decision, rows }
    }
    try {
      const onSend = (): void => throwIfAbandoned(allRequests)
      return await table
        .transaction(work, { urgent: allRequests.urgent, onSend })
        .catch((error: unknown) => statements.rethrow(error, rows))
    } catch (error) {
      if (error instanceof EngineError && error.outcome === 'unknown') throw error
      tracker.recordNoWrite()
      if (isContended(error) || tracker.abandoned) return undefined
      throw error
    }
  }

  #rowsOf({ nowMs, results, outcomes }: Decision): Commit['rows'] {
    const { answered, statements } = this.#deps
    const wakeUps = statements.notifies ? results.flatMap((result) => result.wakeUps) : []
    const toRow = ({ key: { id, name, isReservation }, row, after }: RowOutcome): Commit['rows'][number] => {
      const columns = encode(answered.prune(name, after))
      // An emptied row is kept for an hour from now, since most locks are taken again.
      const newRow = {
        id,
        name: escapeName(name),
        version: newVersion(),
        ...columns,
        goneMs: Math.max(columns.goneMs, nowMs),
      }
      if (row === undefined) return newRow
      const notifications = isReservation
        ? []
        : notificationsFor(wakeUps.filter(({ topic }) => topic.name === name))
      return { ...newRow, expected: row.version, notifications }
    }
    return inLockOrder(outcomes.filter(({ isWritten }) => isWritten).map(toRow))
  }
}

function trackWritingRequests({ results }: Decision): StatementTracker {
  return new StatementTracker(
    results.filter(({ writes }) => writes).map(({ request }) => request),
    'write',
  )
}

function throwIfAbandoned({ abandoned }: StatementTracker): void {
  if (abandoned) throw abandonedError()
}

async function writeAll(rows: Commit['rows'], run: RunStatement): Promise<void> {
  const updates = rows.filter((row) => 'expected' in row)
  const inserts = rows.filter((row) => !('expected' in row))
  const updated =
    updates.length === 0 || (await run((dialect) => dialect.update(updates))).size === updates.length
  const inserted =
    updated &&
    (inserts.length === 0 || (await run((dialect) => dialect.insert(inserts))).size === inserts.length)
  if (!inserted) throw new SqlConflict('write-conflict', undefined)
}
