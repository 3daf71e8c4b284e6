import type { Clock, Timer } from '../../../util/clock.js'
import { newVersion, rowIdOf } from '../dialects/names.js'
import type { Table } from '../table.js'

const HEARTBEAT_PREFIX = 'holdfast_waits:'
/** A process that was killed keeps a fair lock from those behind it for so long. */
const HEARTBEAT_TTL_MS = 30_000
const HEARTBEAT_INTERVAL_MS = HEARTBEAT_TTL_MS / 3

/**
 * A process that stands in the queue of a fair lock says again and again that it lives, by a row of its own: no database tells who
 * listens. Whoever stands behind one that says nothing any more may skip it.
 */
export class Heartbeat {
  readonly #clock: Clock
  readonly #table: Table
  #writtenAtMs = -Infinity
  #writing: Promise<void> | undefined
  /** How many wait in queues. */
  #waiters = 0
  #timer: Timer | undefined

  constructor(clock: Clock, table: Table) {
    this.#clock = clock
    this.#table = table
  }

  /** Before a place is taken, so that nobody ever finds one whose owner seems to be dead. */
  async write(owner: string): Promise<void> {
    const nowMs = this.#clock.now()
    if (nowMs - this.#writtenAtMs < HEARTBEAT_INTERVAL_MS) return
    const name = heartbeatName(owner)
    const row = { id: rowIdOf(name), name, version: newVersion(), doc: '{}' }
    this.#writing ??= this.#table.upsert(row, HEARTBEAT_TTL_MS).finally(() => {
      this.#writing = undefined
    })
    await this.#writing
    this.#writtenAtMs = nowMs
  }

  /** Gives them while an owner waits. Returns how to stop. */
  keepAlive(owner: string): () => void {
    this.#waiters += 1
    this.#schedule(owner)
    let open = true
    return () => {
      if (open) this.#waiters -= 1
      open = false
    }
  }

  async isAlive(owner: string): Promise<boolean> {
    const { nowMs, row } = await this.#table.readRow(rowIdOf(heartbeatName(owner)))
    return row !== undefined && row.untilMs > nowMs
  }

  close(): void {
    this.#timer?.cancel()
  }

  #schedule(owner: string): void {
    this.#timer ??= this.#clock.setTimer(
      () => {
        this.#timer = undefined
        if (this.#waiters === 0) return
        this.write(owner).catch(() => undefined)
        this.#schedule(owner)
      },
      HEARTBEAT_INTERVAL_MS,
      false,
    )
  }
}

/** Of its process: an owner begins with that. */
function heartbeatName(owner: string): string {
  return HEARTBEAT_PREFIX + (owner.split(':', 1)[0] ?? '')
}
