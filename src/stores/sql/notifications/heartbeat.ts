import type { Clock } from '../../../util/clock.js'
import { newVersion, rowIdOf } from '../dialects/names.js'
import type { Table } from '../table.js'
import { PeriodicCheck } from '../../../util/periodic-check.js'

const HEARTBEAT_PREFIX = 'holdfast_waits:'
/** A killed process blocks the waiters queued after it for at most this long. */
const HEARTBEAT_TTL_MS = 30_000
const HEARTBEAT_INTERVAL_MS = HEARTBEAT_TTL_MS / 3

/** The local state of one heartbeat row. */
interface HeartbeatRow {
  writtenAtMs: number
  pendingWrite: Promise<void> | undefined
  /** The number of waiters in fair queues that depend on the row. */
  waiterCount: number
}

/**
 * Refreshes a heartbeat row while this process waits for a fair lock. A database cannot report who is subscribed, so
 * other waiters use this row to detect a dead process and skip its queue entries.
 *
 * There is one row per client id, because a multi-lock of another `Holdfast` instance waits here under its own id.
 */
export class Heartbeat {
  readonly #clock: Clock
  readonly #table: Table
  readonly #rowsByName = new Map<string, HeartbeatRow>()
  readonly #refresher: PeriodicCheck

  constructor(clock: Clock, table: Table) {
    this.#clock = clock
    this.#table = table
    this.#refresher = new PeriodicCheck(clock, HEARTBEAT_INTERVAL_MS, () => this.#refreshAll())
  }

  /**
   * Writes the owner's heartbeat unless it is recent. Called before joining a queue, so that a new entry never appears
   * to be dead.
   */
  write(owner: string): Promise<void> {
    return this.#writeIfDue(heartbeatName(owner))
  }

  /** Refreshes the owner's heartbeat periodically until the returned function is called. */
  keepAlive(owner: string): () => void {
    const row = this.#track(heartbeatName(owner))
    row.waiterCount += 1
    let isActive = true
    return () => {
      if (isActive) row.waiterCount -= 1
      isActive = false
    }
  }

  async isAlive(owner: string): Promise<boolean> {
    const { nowMs, row } = await this.#table.readRow(rowIdOf(heartbeatName(owner)))
    return row !== undefined && row.untilMs > nowMs
  }

  close(): void {
    this.#refresher.close()
  }

  /** Returns a row's local state, and starts the periodic refresh, which also removes unused state. */
  #track(name: string): HeartbeatRow {
    const row = this.#rowsByName.get(name) ?? {
      writtenAtMs: -Infinity,
      pendingWrite: undefined,
      waiterCount: 0,
    }
    this.#rowsByName.set(name, row)
    this.#refresher.start()
    return row
  }

  async #writeIfDue(name: string): Promise<void> {
    const row = this.#track(name)
    const nowMs = this.#clock.now()
    if (nowMs - row.writtenAtMs < HEARTBEAT_INTERVAL_MS) return
    const columns = { id: rowIdOf(name), name, version: newVersion(), doc: '{}' }
    row.pendingWrite ??= this.#table.upsert(columns, HEARTBEAT_TTL_MS).finally(() => {
      row.pendingWrite = undefined
    })
    await row.pendingWrite
    row.writtenAtMs = nowMs
  }

  /** Refreshes the rows that have waiters. Returns whether there are any. */
  #refreshAll(): boolean {
    for (const [name, { waiterCount }] of this.#rowsByName) {
      if (waiterCount === 0) this.#rowsByName.delete(name)
      // The next refresh retries a failed write.
      else this.#writeIfDue(name).catch(() => undefined)
    }
    return this.#rowsByName.size > 0
  }
}

/** Returns the name of the heartbeat row of an owner's process. An owner id starts with the client id. */
function heartbeatName(owner: string): string {
  return HEARTBEAT_PREFIX + (owner.split(':', 1)[0] ?? '')
}
