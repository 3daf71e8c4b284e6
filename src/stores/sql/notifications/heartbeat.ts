import type { Clock } from '../../../util/clock.ts'
import { newVersion, rowIdOf } from '../dialects/names.ts'
import type { Table } from '../table.ts'
import { PeriodicCheck } from '../../../util/periodic-check.ts'

const HEARTBEAT_PREFIX = 'holdfast_waits:'
/**
 * How long a heartbeat is valid. If a waiting process is killed, it blocks later waiters for at most this
 * long.
 */
const HEARTBEAT_TTL_MS = 30_000
const HEARTBEAT_INTERVAL_MS = HEARTBEAT_TTL_MS / 3

/** The local state of one heartbeat row. */
interface HeartbeatRow {
  writtenAtMs: number
  pendingWrite: Promise<void> | undefined
  /** The number of local fair-lock waiters that need this heartbeat. */
  waiterCount: number
}

/**
 * Refreshes a heartbeat row while this process waits for a fair lock. Other waiters read this row to detect
 * that the process has died, and then skip its queue entries.
 *
 * Each `Holdfast` instance has its own heartbeat row. This class may refresh several rows, because a
 * multi-lock created by one instance can include a fair lock from another instance.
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
   * Writes the heartbeat row of the owner's process, unless it was written recently. Call this before joining
   * a fair lock's queue, so that other waiters do not skip the new entry as dead.
   */
  write(owner: string): Promise<void> {
    return this.#writeIfDue(heartbeatName(owner))
  }

  /** Refreshes the owner's heartbeat periodically until the returned function is called. */
  keepAlive(owner: string): () => void {
    const row = this.#getOrCreateRowState(heartbeatName(owner))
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

  /**
   * Returns the in-memory state of a heartbeat row, creating that state if necessary. Also starts the
   * periodic refresh.
   */
  #getOrCreateRowState(name: string): HeartbeatRow {
    const row = this.#rowsByName.getOrInsert(name, {
      writtenAtMs: -Infinity,
      pendingWrite: undefined,
      waiterCount: 0,
    })
    this.#refresher.start()
    return row
  }

  async #writeIfDue(name: string): Promise<void> {
    const row = this.#getOrCreateRowState(name)
    const nowMs = this.#clock.now()
    if (nowMs - row.writtenAtMs < HEARTBEAT_INTERVAL_MS) return
    const columns = { id: rowIdOf(name), name, version: newVersion(), doc: '{}' }
    row.pendingWrite ??= this.#table.upsert(columns, HEARTBEAT_TTL_MS).finally(() => {
      row.pendingWrite = undefined
    })
    await row.pendingWrite
    row.writtenAtMs = nowMs
  }

  /** Refreshes each heartbeat row that a local waiter still needs. Returns false if no such row is left. */
  #refreshAll(): boolean {
    for (const [name, { waiterCount }] of this.#rowsByName) {
      if (waiterCount === 0) this.#rowsByName.delete(name)
      // The next refresh retries a failed write.
      else this.#writeIfDue(name).catch(() => undefined)
    }
    return this.#rowsByName.size > 0
  }
}

/**
 * Returns the name of the heartbeat row for a lock owner. The name is based on the id of the owner's
 * `Holdfast` instance, which is the part of `owner` before the first colon.
 */
function heartbeatName(owner: string): string {
  return HEARTBEAT_PREFIX + (owner.split(':', 1)[0] ?? '')
}
