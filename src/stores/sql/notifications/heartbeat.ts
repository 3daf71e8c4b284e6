import type { Clock, Timer } from '../../../util/clock.js'
import { newVersion, rowOf } from '../dialects/names.js'
import type { Table } from '../table.js'

const PREFIX = 'holdfast_waits:'
/** A process that was killed keeps a fair lock from those behind it for so long. */
const LASTS_MS = 30_000
const EVERY_MS = LASTS_MS / 3

/**
 * A process that stands in the queue of a fair lock says again and again that it lives, by a row of its own: no database tells who
 * listens. Whoever stands behind one that says nothing any more may skip it.
 */
export class SignsOfLife {
  readonly #clock: Clock
  readonly #table: Table
  #givenAtMs = -Infinity
  #giving: Promise<void> | undefined
  /** How many wait in queues. */
  #standing = 0
  #timer: Timer | undefined

  constructor(clock: Clock, table: Table) {
    this.#clock = clock
    this.#table = table
  }

  /** Before a place is taken, so that nobody ever finds one whose owner seems to be dead. */
  async give(owner: string): Promise<void> {
    const nowMs = this.#clock.now()
    if (nowMs - this.#givenAtMs < EVERY_MS) return
    const name = nameFor(owner)
    const row = { id: rowOf(name), name, version: newVersion(), text: '{}' }
    this.#giving ??= this.#table.put(row, LASTS_MS).finally(() => {
      this.#giving = undefined
    })
    await this.#giving
    this.#givenAtMs = nowMs
  }

  /** Gives them while an owner waits. Returns how to stop. */
  giveFor(owner: string): () => void {
    this.#standing += 1
    this.#later(owner)
    let open = true
    return () => {
      if (open) this.#standing -= 1
      open = false
    }
  }

  async has(owner: string): Promise<boolean> {
    const { nowMs, row } = await this.#table.row(rowOf(nameFor(owner)))
    return row !== undefined && row.untilMs > nowMs
  }

  close(): void {
    this.#timer?.cancel()
  }

  #later(owner: string): void {
    this.#timer ??= this.#clock.setTimer(
      () => {
        this.#timer = undefined
        if (this.#standing === 0) return
        this.give(owner).catch(() => undefined)
        this.#later(owner)
      },
      EVERY_MS,
      false,
    )
  }
}

/** Of its process: an owner begins with that. */
function nameFor(owner: string): string {
  return PREFIX + (owner.split(':', 1)[0] ?? '')
}
