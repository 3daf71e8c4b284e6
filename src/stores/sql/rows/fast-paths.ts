/**
 * The three common operations that need no read: taking a free lock, and releasing or renewing a known one.
 *
 * The operation's model is run on the presumed state at time 0. If neither that state nor the result contains a time
 * other than the lease's end, the outcome is the same at any time. One statement then checks the presumption and writes.
 */
import type { Clock } from '../../../util/clock.js'
import { FREE, type KeyState } from '../../../engine/model/state.js'
import { FOREVER_MS, type Cells } from '../dialects/dialect.js'
import { newVersion, shownName } from '../dialects/names.js'
import { encode } from './codec.js'
import type { KnownRow, KnownRows } from './row-cache.js'
import { messagesOf, Moment, type News } from './snapshot-store.js'
import type { Request, RowKey } from './request.js'
import { Senders } from './send-tracker.js'
import type { RowStatements } from './statements.js'

/** What the shortcuts work with. */
export interface ShortcutParts {
  readonly clock: Clock
  readonly known: KnownRows
  readonly statements: RowStatements
  /** Called for each message, for the waiters in this process. */
  readonly onNews: (news: News) => void
}

/** The outcome of an operation on a presumed state. */
interface DryRun {
  readonly request: Request
  readonly key: RowKey
  readonly reply: object
  readonly state: KeyState
  readonly cells: Cells
  readonly news: News | undefined
}

/** A release need not wait for the disk if a crash that undoes it would block the lock for at most this long. */
const MAX_UNDONE_MS = 30_000

/** Tries to serve a request with a single statement. */
export class Shortcuts {
  readonly #parts: ShortcutParts

  constructor(parts: ShortcutParts) {
    this.#parts = parts
  }

  /** Resolves the request if the statement succeeds. Returns undefined if no shortcut applies. */
  try(request: Request, key: RowKey): Promise<void> | undefined {
    const { known, clock } = this.#parts
    const row = known.get(key.id, clock.now())
    if (row === undefined) {
      const run = dryRun(request, key, FREE)
      return run !== undefined && isPlainGrant(run) ? this.#take(run) : undefined
    }
    if (row.state.value === undefined || row.expiresMs === Infinity) return undefined
    // The statement checks that the lease has not expired, so any end after time 0 stands for the real one.
    const run = dryRun(request, key, { ...row.state, expiresAtMs: Number.MIN_VALUE })
    if (run === undefined) return undefined
    if (run.cells.untilMs === 0) return this.#release(run, row)
    const isRenewed = request.isRenewal && request.mustWrite(run.reply) && run.cells.text === row.text
    return isRenewed ? this.#renew(run, row) : undefined
  }

  async #take(run: DryRun): Promise<void> {
    const { request, key, cells } = run
    const version = newVersion()
    const row = { id: key.id, name: shownName(key.name), version, leaseMs: cells.untilMs, text: cells.text }
    if (await this.#parts.statements.write('take', row, new Senders([request], 'both')))
      this.#leased(run, version)
  }

  async #renew(run: DryRun, before: KnownRow): Promise<void> {
    const { request, key, cells } = run
    const row = { id: key.id, expected: before.version, version: newVersion(), leaseMs: cells.untilMs }
    if (await this.#parts.statements.write('renew', row, new Senders([request], 'both')))
      this.#leased(run, row.version, before.expiresMs)
  }

  async #release({ request, key: { id }, reply, cells, news }: DryRun, before: KnownRow): Promise<void> {
    const { statements, known, clock, onNews } = this.#parts
    known.forget(id)
    const row = {
      id,
      expected: before.version,
      version: newVersion(),
      goneMs: cells.goneMs,
      text: cells.text,
      messages: news !== undefined && statements.notifies ? messagesOf([news]) : [],
      durable: before.expiresMs > clock.now() + MAX_UNDONE_MS,
    }
    if (!(await statements.write('release', row, new Senders([request], 'both')))) return
    if (news !== undefined) onNews(news)
    request.resolve(reply)
  }

  #leased({ request, key, reply, state, cells }: DryRun, version: number, earliestMs = -Infinity): void {
    const { known, clock } = this.#parts
    const nowMs = clock.now()
    const expiresMs = Math.max(earliestMs, nowMs + cells.untilMs)
    known.set(key.id, { version, text: cells.text, state, expiresMs, keptUntilMs: expiresMs }, nowMs)
    request.resolve(reply)
  }
}

function dryRun(request: Request, key: RowKey, presumed: KeyState): DryRun | undefined {
  if (!isTimeless(presumed)) return undefined
  const moment = new Moment(0, new Map([[key.name, presumed]]))
  const reply = request.run(moment)
  const [change] = moment.changes
  if (change === undefined || !isTimeless(change.after)) return undefined
  return { request, key, reply, state: change.after, cells: encode(change.after), news: change.news }
}

/** Whether the result is a lease and nothing more: no token, no number without expiry, and no message. */
function isPlainGrant({ cells, news }: DryRun): boolean {
  return cells.untilMs > 0 && cells.goneMs < FOREVER_MS && news === undefined
}

function isTimeless({ tombstones, holds, fair, requests, round, permits, reservation }: KeyState): boolean {
  const entries = tombstones.size + (holds?.size ?? 0) + (permits?.size ?? 0)
  return entries === 0 && (fair ?? round ?? reservation) === undefined && requests?.empty !== false
}
