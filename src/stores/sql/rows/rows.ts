/**
 * Applies operations to rows with optimistic concurrency:
 *
 *     queue per row ──▶ shortcut ──────────────────────────────────▶ reply
 *                          └──▶ read ──▶ decide ──▶ compare-and-set ──▶ replies
 *                                ▲                        │
 *                                └── conflict, or locked ──┘
 *
 * All requests that are queued for a row are decided together and applied in one write. Reads and writes of different
 * rows share statements.
 */
import type { Clock } from '../../../util/clock.js'
import type { ObjectOperation } from '../../../engine/model-handlers.js'
import { EngineError, type Delivery } from '../../../engine/engine.js'
import type { RenewRequest, RenewReply } from '../../../engine/operations.js'
import { unapplied } from '../connections/errors.js'
import { FOREVER_MS, type Look } from '../dialects/dialect.js'
import { reservationOf, rowOf } from '../dialects/names.js'
import type { Table } from '../table.js'
import type { AnsweredRequests } from './answered-requests.js'
import { encode } from './codec.js'
import { decide, type Decision } from './decision.js'
import { isLarge, KnownRows, LARGE_KEPT_MS, worthUntil } from './row-cache.js'
import { LockWaits } from './lock-waits.js'
import { messagesOf, type News } from './snapshot-store.js'
import { Request, type Prepare } from './request.js'
import { RowQueues, type Group } from './row-queues.js'
import { Senders, SendTracker } from './send-tracker.js'
import { Shortcuts } from './fast-paths.js'
import { RowStatements, type RowRead } from './statements.js'
import { Writer, type Commit } from './writer.js'

/** What the rows need. */
export interface RowsParts {
  readonly clock: Clock
  readonly table: Table
  readonly answered: AnsweredRequests
  readonly connections: number
  /** How long a statement may go unanswered. */
  readonly patienceMs: number
  /** Called for each message, for the waiters in this process. */
  readonly onNews: (news: News) => void
}

/** How long a request retries a locked row before it fails. */
const MAX_LOCKED_MS = 1_000
/** The reply for one hold of a batch whose row is locked. The others must not wait for it. */
const DEFERRED: RenewReply = { results: ['deferred'] }
const TABLE_LOCKED = 'Another session keeps the whole lock table locked'
const ROW_LOCKED =
  'Another transaction keeps the row in the lock table locked, as one does from confirm() until its COMMIT'

/** The rows of the lock table. */
export class Rows {
  readonly #parts: RowsParts
  readonly #known = new KnownRows()
  readonly #statements: RowStatements
  readonly #queues: RowQueues
  readonly #shortcuts: Shortcuts
  readonly #waits: LockWaits
  readonly #writer: Writer

  constructor(parts: RowsParts) {
    const { table, clock, connections } = parts
    const statements = new RowStatements(table, clock, connections)
    this.#parts = parts
    this.#statements = statements
    this.#queues = new RowQueues(clock, (group) => this.#serve(group))
    this.#shortcuts = new Shortcuts({ ...parts, statements, known: this.#known })
    this.#waits = new LockWaits(parts)
    this.#writer = new Writer({ ...parts, statements, waits: this.#waits })
  }

  /** A lock is probably free now, so the next grant should try its shortcut. A large text stays cached. */
  presumeFree(name: string): void {
    const id = rowOf(name)
    const known = this.#known.get(id, this.#parts.clock.now())
    if (known !== undefined && !isLarge(known)) this.#known.forget(id)
  }

  /** Applies an operation after those that are queued for its rows. */
  apply(operation: ObjectOperation, delivery: Delivery, prepare?: Prepare): Promise<unknown> {
    return this.#submit(new Request(operation, new SendTracker(delivery, this.#parts.clock), prepare))
  }

  /** Renews each hold independently of the others. */
  async renew(
    operation: Extract<ObjectOperation, RenewRequest<string>>,
    delivery: Delivery,
  ): Promise<RenewReply> {
    const tracker = new SendTracker(delivery, this.#parts.clock, operation.holds.length)
    const renewals = operation.holds.map((hold) => {
      const request = new Request({ ...operation, holds: [hold] }, tracker)
      const isLocked = tracker.isBatch && request.rows.some(({ id }) => this.#waits.isWaitingFor(id))
      return isLocked ? Promise.resolve(DEFERRED) : (this.#submit(request) as Promise<RenewReply>)
    })
    await Promise.allSettled(renewals)
    try {
      return { results: (await Promise.all(renewals)).flatMap(({ results }) => results) }
    } catch (error) {
      if (!(error instanceof EngineError) || !tracker.isBatch || !tracker.hasWritten) throw error
      throw new EngineError(error.message, { kind: error.kind, outcome: 'unknown', cause: error.cause })
    }
  }

  #submit(request: Request): Promise<unknown> {
    this.#queues.add(request)
    return request.reply
  }

  async #serve(group: Group): Promise<number | undefined> {
    try {
      const unprepared = group.pending().filter(({ needsPreparation }) => needsPreparation)
      if (unprepared.length > 0) await Promise.all(unprepared.map((request) => request.prepare()))
      if (group.isRetry && group.contention.lockedSinceMs < Infinity)
        for (const request of group.pending()) if (request.tracker.isBatch) request.resolve(DEFERRED)
      await this.#tryShortcut(group)
      while (group.pending().length > 0) {
        const pauseMs = await this.#attempt(group)
        if (pauseMs > 0) return pauseMs
      }
    } catch (error) {
      for (const request of group.pending()) request.reject(error)
    }
    return undefined
  }

  #tryShortcut(group: Group): Promise<void> | undefined {
    const [request, another] = group.pending()
    const [key, anotherKey] = group.rows
    if (request === undefined || key === undefined || (another ?? anotherKey) !== undefined) return undefined
    return group.isRetry || !request.alive ? undefined : this.#shortcuts.try(request, key)
  }

  /** Reads, decides and writes once. Resolves to the pause before the next attempt. */
  async #attempt(group: Group): Promise<number> {
    const read = await this.#statements.read(this.#readsOf(group), new Senders(group.pending(), 'read'))
    // A read waits for no row. If it was abandoned, no request is left to get this error.
    if (read === undefined) throw locked(TABLE_LOCKED)
    // Renewals go last, so that one that waits for a confirmed row does not hold up requests that only read.
    const requests = [...group.pending()].sort(
      (one, other) => Number(one.isRenewal) - Number(other.isRenewal),
    )
    const decision = decide(group.rows, requests, read)
    if (!decision.outcomes.some(({ isWritten }) => isWritten)) {
      await this.#finish({ decision, rows: [] })
      return 0
    }
    // These replies depend on no change, so they need not wait for the write.
    const first = decision.answers.findIndex(({ writes, news }) => writes || news.length > 0)
    for (const { request, reply } of decision.answers.slice(0, first)) request.resolve(reply)
    const commit = await this.#write(group, decision, read)
    if (commit !== undefined) await this.#finish(commit)
    const abandoned = decision.answers.some(({ request, writes }) => writes && request.tracker.abandoned)
    return commit !== undefined || abandoned ? 0 : this.#backOff(group, decision)
  }

  #readsOf({ rows }: Group): readonly RowRead[] {
    const nowMs = this.#parts.clock.now()
    return rows.flatMap(({ id, isReservation }) => {
      const known = this.#known.get(id, nowMs)
      const row = { id, cached: known !== undefined && isLarge(known) ? known : undefined }
      return isReservation ? [row] : [row, { id: reservationOf(id) }]
    })
  }

  async #write(group: Group, decision: Decision, read: Look): Promise<Commit | undefined> {
    try {
      return await this.#writer.write(group, decision, read)
    } catch (error) {
      // A request that was not counted as sent has no part in the write.
      if (error instanceof EngineError)
        for (const request of group.pending())
          if (!request.tracker.hasWritten) request.reject(unapplied(error))
      throw error
    }
  }

  /** Fails the writing requests that have retried a locked row for too long, and returns the pause for the rest. */
  #backOff({ contention }: Group, decision: Decision): number {
    const { clock, patienceMs } = this.#parts
    const nowMs = clock.now()
    const pauseMs = contention.failed(decision, nowMs)
    const limitMs = Math.min(MAX_LOCKED_MS, patienceMs / 2)
    for (const { request, writes } of decision.answers) {
      const { isBatch, startedMs } = request.tracker
      if (writes && !isBatch && nowMs - Math.max(contention.lockedSinceMs, startedMs) >= limitMs)
        request.reject(locked(ROW_LOCKED))
    }
    return pauseMs
  }

  /** Remembers the rows, wakes the waiters, and replies. */
  async #finish(commit: Commit): Promise<void> {
    const { answers } = commit.decision
    this.#remember(commit)
    const news = answers.flatMap((answer) => answer.news)
    news.forEach(this.#parts.onNews)
    const unsent = news.filter((item) => !isSentWithWrite(item, commit))
    if (unsent.length > 0)
      await Promise.all(messagesOf(unsent).map((message) => this.#statements.notify(message)))
    for (const { request, reply } of answers) request.resolve(reply)
  }

  #remember({ decision, rows }: Commit): void {
    const { clock, answered } = this.#parts
    const nowMs = clock.now()
    const localMs = (databaseMs: number): number => nowMs + (databaseMs - decision.nowMs)
    for (const { key, row: read, after: state } of decision.outcomes) {
      if (key.isReservation) continue
      const written = rows.find(({ id }) => id === key.id)
      if (written !== undefined) answered.forget(key.name)
      const row = written ?? read
      if (row === undefined) {
        this.#known.forget(key.id)
        continue
      }
      const { version, text, untilMs } = row
      const expiresMs = untilMs === FOREVER_MS ? Infinity : localMs(untilMs)
      const keptUntilMs = isLarge(row) ? nowMs + LARGE_KEPT_MS : localMs(worthUntil(written ?? encode(state)))
      this.#known.set(key.id, { version, text, state, expiresMs, keptUntilMs }, nowMs)
    }
  }
}

/** With a cause, so that a call whose last attempt is cut short by its deadline still reports it. */
function locked(message: string): EngineError {
  return new EngineError(message, { kind: 'unavailable', outcome: 'not-applied', cause: new Error(message) })
}

/** Waiters mark the object's row, so only a write of that row can carry their message. */
function isSentWithWrite({ topic }: News, { decision }: Commit): boolean {
  return decision.outcomes.some(
    ({ key, isWritten }) => isWritten && !key.isReservation && key.name === topic.name,
  )
}
