import type { WakeNotification } from '../../../engine/engine.ts'
import { orphansOf } from '../process-bound.ts'
import { withoutExpired, type KeyState } from '../../../engine/model/state.ts'
import { systemClock } from '../../../util/clock.ts'
import { PeriodicCheck } from '../../../util/periodic-check.ts'
import { SetMap } from '../../../util/set-map.ts'
import { PAGE_SIZE, type RowId } from '../dialects/dialect.ts'
import { reservationIdOf, rowIdOf } from '../dialects/names.ts'
import { decode } from '../rows/codec.ts'
import type { Processes } from '../sqlite-driver.ts'
import type { Table } from '../table.ts'

const CHECK_INTERVAL_MS = 100

type Listener = (notification: WakeNotification) => void

/**
 * Wakes this process's waiters if their object has an entry of a process that has ended, since that process sends no
 * notification. It reads the rows each time, because waiters are not told of every new holder.
 */
export class OrphanMonitor {
  readonly #table: Table
  readonly #processes: Processes
  readonly #listenersByRow = new SetMap<RowId, Listener>()
  /** Processes end in real time, whatever clock the instance was given. */
  readonly #check = new PeriodicCheck(systemClock, CHECK_INTERVAL_MS, () => this.#startCheck())
  /** The rows of the last check. An unchanged row is not decoded again. */
  #rows = new Map<RowId, { readonly version: number; readonly state: KeyState }>()
  #pendingCheck: Promise<void> | undefined

  constructor(table: Table, processes: Processes) {
    this.#table = table
    this.#processes = processes
  }

  /** Monitors an object and its reservation until the returned function is called. */
  add(name: string, listener: Listener): () => void {
    const id = rowIdOf(name)
    const ids = [id, reservationIdOf(id)]
    for (const each of ids) this.#listenersByRow.add(each, listener)
    this.#check.start()
    return () => {
      for (const each of ids) this.#listenersByRow.delete(each, listener)
    }
  }

  close(): void {
    this.#check.close()
  }

  #startCheck(): boolean {
    const ids = [...this.#listenersByRow.keys()]
    if (ids.length === 0) this.#rows.clear()
    else if (this.#pendingCheck === undefined)
      this.#pendingCheck = this.#wakeWaiters(ids)
        // The waiters' own attempts report a row that cannot be read.
        .catch(() => undefined)
        .finally(() => (this.#pendingCheck = undefined))
    return ids.length > 0
  }

  async #wakeWaiters(ids: readonly RowId[]): Promise<void> {
    const previousRows = this.#rows
    this.#rows = new Map()
    // Read in pages, because a statement blocks the event loop.
    for (let offset = 0; offset < ids.length; offset += PAGE_SIZE) {
      const snapshot = await this.#table.readRows(ids.slice(offset, offset + PAGE_SIZE))
      for (const [id, row] of snapshot.rows) {
        const previous = previousRows.get(id)
        const state = previous?.version === row.version ? previous.state : decode(row)
        this.#rows.set(id, { version: row.version, state })
        if (orphansOf(withoutExpired(state, snapshot.nowMs), this.#processes.hasEnded).length > 0)
          for (const listener of this.#listenersByRow.get(id)) listener('all')
      }
    }
  }
}
