import type { Clock } from '../../../util/clock.js'
import { EngineError, abandonedError } from '../../../engine/engine.js'
import { SqlConflict, isContended } from '../connections/errors.js'
import type { Look, NewRow, Update } from '../dialects/dialect.js'
import { newVersion, shownName } from '../dialects/names.js'
import type { RunStatement, Table } from '../table.js'
import type { AnsweredRequests } from './answered-requests.js'
import { encode } from './codec.js'
import { decide, isShared, type Decision, type RowOutcome } from './decision.js'
import type { LockWaits } from './lock-waits.js'
import { messagesOf } from './snapshot-store.js'
import type { Group } from './row-queues.js'
import { Senders } from './send-tracker.js'
import { inLockOrder, type RowStatements } from './statements.js'

/** What the writer works with. */
export interface WriterParts {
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

/** After this many write conflicts, a shared row is locked. Nearer processes could otherwise win every time. */
const MAX_CONFLICTS = 3
/** After this long, a locked row is waited for. Overlapping transactions could otherwise keep it locked for ever. */
const QUEUE_AFTER_MS = 50

/** Writes decisions: by compare-and-set in a shared statement if possible, otherwise in a transaction. */
export class Writer {
  readonly #parts: WriterParts

  constructor(parts: WriterParts) {
    this.#parts = parts
  }

  /** Resolves to undefined if nothing was written, because of contention or an abandoned request. */
  async write(group: Group, decision: Decision, read: Look): Promise<Commit | undefined> {
    const { clock, statements } = this.#parts
    const { conflicts, lockedSinceMs } = group.contention
    const isLocked = clock.now() - lockedSinceMs >= QUEUE_AFTER_MS
    const isOutrun = conflicts >= MAX_CONFLICTS && decision.outcomes.some(isShared)
    const waiting = isLocked || isOutrun ? this.#waitAndWrite(group, decision, read) : undefined
    if (waiting !== undefined) return waiting
    if (isOutrun && !isLocked) return this.#lockAndWrite(group, read, 0)
    const rows = this.#rowsOf(decision)
    const [row] = rows
    if (row === undefined || rows.length > 1) return this.#transaction(group, () => Promise.resolve(decision))
    const senders = writersOf(decision)
    const written = await ('expected' in row
      ? statements.write('update', row, senders)
      : statements.write('insert', row, senders))
    return written ? { decision, rows } : undefined
  }

  /** Joins the server's queue for the rows, if that can help and is allowed now. */
  #waitAndWrite(group: Group, { outcomes }: Decision, read: Look): Promise<Commit | undefined> | undefined {
    const { waits } = this.#parts
    // Only a holder can confirm, so no new transactions join the queue of a row without one.
    const held = outcomes.find(({ before }) => before.value !== undefined || before.fair !== undefined)
    if (held === undefined) return undefined
    const isRenewal = group.pending().some((request) => request.isRenewal)
    return waits.tryWait({ id: held.key.id, isRenewal, isShared: isShared(held) }, () =>
      this.#lockAndWrite(group, read, waits.waitMs),
    )
  }

  /** Locks the rows and decides again, so that no other writer can come between the read and the write. */
  #lockAndWrite(group: Group, read: Look, waitMs: number): Promise<Commit | undefined> {
    const ids = inLockOrder(group.rows).map(({ id }) => id)
    return this.#transaction(group, async (run) => {
      new Senders(group.pending(), 'read').sending()
      const locked = await run((dialect) => dialect.lock(ids, waitMs))
      // Reservations are advisory, so those of the earlier read will do.
      const others = [...read.rows].filter(([id]) => !ids.includes(id))
      return decide(group.rows, group.pending(), { ...locked, rows: new Map([...others, ...locked.rows]) })
    })
  }

  async #transaction(
    group: Group,
    decideIn: (run: RunStatement) => Promise<Decision>,
  ): Promise<Commit | undefined> {
    const { table, statements } = this.#parts
    const everybody = new Senders(group.pending(), 'read')
    let senders = everybody
    let rows: Commit['rows'] = []
    const work = async (run: RunStatement): Promise<Commit> => {
      const decision = await decideIn(run)
      senders = writersOf(decision)
      rows = this.#rowsOf(decision)
      checkWanted(senders)
      await writeAll(rows, run)
      checkWanted(senders)
      // Only the COMMIT can make the writes take effect.
      senders.sending()
      return { decision, rows }
    }
    try {
      const onSend = (): void => checkWanted(everybody)
      return await table
        .transaction(work, { urgent: everybody.urgent, onSend })
        .catch((error: unknown) => statements.rethrow(error, rows))
    } catch (error) {
      if (error instanceof EngineError && error.outcome === 'unknown') throw error
      senders.wroteNothing()
      if (isContended(error) || senders.abandoned) return undefined
      throw error
    }
  }

  #rowsOf({ nowMs, answers, outcomes }: Decision): Commit['rows'] {
    const { answered, statements } = this.#parts
    const news = statements.notifies ? answers.flatMap((answer) => answer.news) : []
    const rowOf = ({ key: { id, name, isReservation }, row, after }: RowOutcome): Commit['rows'][number] => {
      const cells = encode(answered.tidied(name, after))
      // An emptied row is kept for an hour from now, since most locks are taken again.
      const next = {
        id,
        name: shownName(name),
        version: newVersion(),
        ...cells,
        goneMs: Math.max(cells.goneMs, nowMs),
      }
      if (row === undefined) return next
      const messages = isReservation ? [] : messagesOf(news.filter(({ topic }) => topic.name === name))
      return { ...next, expected: row.version, messages }
    }
    return inLockOrder(outcomes.filter(({ isWritten }) => isWritten).map(rowOf))
  }
}

function writersOf({ answers }: Decision): Senders {
  return new Senders(
    answers.filter(({ writes }) => writes).map(({ request }) => request),
    'write',
  )
}

function checkWanted({ abandoned }: Senders): void {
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
  if (!inserted) throw new SqlConflict('quicker', undefined)
}
