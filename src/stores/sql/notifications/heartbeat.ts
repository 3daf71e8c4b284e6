import type { Clock } from '../../../util/clock.js'
import { newVersion, rowIdOf } from '../dialects/names.js'
import type { Table } from '../table.js'
import { PeriodicCheck } from '../../../util/periodic-check.js'

const HEARTBEAT_PREFIX = 'holdfast_waits:'
/** How long a heartbeat stays valid. A killed process blocks a fair lock's queue for at most this long. */
const HEARTBEAT_TTL_MS = 30_000
const HEARTBEAT_INTERVAL_MS = HEARTBEAT_TTL_MS / 3

/**
 * Refreshes a heartbeat row while this process waits for a fair lock. A database cannot report who is subscribed, so
 * other waiters use this row to detect a dead process and skip its queue entries.
 */
export class Heartbeat {
  readonly #clock: Clock
  readonly #table: Table
  #writtenAtMs = -Infinity
  #pendingWrite: Promise<void> | undefined
  /** The number of this process's waiters in fair queues. */
  #waiterCount = 0
  /** Refreshes the heartbeat periodically. Created when the first waiter arrives. */
  #refresher: PeriodicCheck | undefined

  constructor(clock: Clock, table: Table) {
    this.#clock = clock
    this.#table = table
  }

  /**
   * Writes this process's heartbeat row, unless it was written recently. A waiter calls this before joining a
   * queue, so that other processes do not mistake it for a dead waiter.
   */
  async write(owner: string): Promise<void> {
    const nowMs = this.#clock.now()
    if (nowMs - this.#writtenAtMs < HEARTBEAT_INTERVAL_MS) return
    const name = heartbeatName(owner)
    const row = { id: rowIdOf(name), name, version: newVersion(), doc: '{}' }
    this.#pendingWrite ??= this.#table.upsert(row, HEARTBEAT_TTL_MS).finally(() => {
      this.#pendingWrite = undefined
    })
    await this.#pendingWrite
    this.#writtenAtMs = nowMs
  }

  /** Refreshes the heartbeat periodically until the returned function is called. */
  keepAlive(owner: string): () => void {
    this.#waiterCount += 1
    this.#refresher ??= new PeriodicCheck(this.#clock, HEARTBEAT_INTERVAL_MS, () => this.#refresh(owner))
    this.#refresher.start()
    let isActive = true
    return () => {
      if (isActive) this.#waiterCount -= 1
      isActive = false
    }
  }

  async isAlive(owner: string): Promise<boolean> {
    const { nowMs, row } = await this.#table.readRow(rowIdOf(heartbeatName(owner)))
    return row !== undefined && row.untilMs > nowMs
  }

  close(): void {
    this.#refresher?.close()
  }

  /** Writes the heartbeat if this process still has waiters. Returns false if it has none. */
  #refresh(owner: string): boolean {
    if (this.#waiterCount === 0) return false
    this.write(owner).catch(() => undefined)
    return true
  }
}

/**
 * Returns the name of the heartbeat row for the process that `owner` belongs to. The part of an owner id
 * before the first colon identifies the process.
 */
function heartbeatName(owner: string): string {
  return HEARTBEAT_PREFIX + (owner.split(':', 1)[0] ?? '')
}
