import type { KeyState } from '../../../engine/model/state.ts'
import type { RowId, RowsSnapshot } from '../dialects/dialect.ts'
import { encode } from './codec.ts'
import { applyRequestsInMemory, type Decision } from './decision.ts'
import { holdersToExchange } from './exchanges.ts'
import type { FastPathDependencies } from './fast-paths.ts'
import { withoutPriority, type LockWaits } from './lock-waits.ts'
import { patchOf } from './patches.ts'
import { RowCache } from './row-cache.ts'
import type { RequestGroup } from './row-queues.ts'
import { trackWritingRequests, type WriteResult } from './writes.ts'

interface PatcherDependencies extends FastPathDependencies {
  readonly waits: LockWaits
  /** Whether other processes have lately written the row too. */
  readonly hasRivals: (id: RowId) => boolean
}

/** How long a patch may wait for its row. MySQL has no shorter limit for an UPDATE. */
const ROW_WAIT_MS = 1_000
/** Beside a longer hold, a read costs little. */
const PRESUMED_MS = 1_000

/** Sends [patches](./patches.ts) on MySQL and MariaDB. */
export class Patcher {
  readonly #deps: PatcherDependencies
  /** What the model made of each row at the last patch, and the database's time then. Other holders may differ. */
  readonly #patched = new RowCache<{ state: KeyState; nowMs: number; cachedUntilMs: number }>()

  constructor(deps: PatcherDependencies) {
    this.#deps = deps
  }

  /**
   * Sends the patch for a group of releases without a read, because it checks all that it relies on, and resolves them if
   * it writes. Returns undefined unless their leases are known from a recent patch.
   */
  tryRelease(group: RequestGroup): Promise<undefined> | undefined {
    const id = group.rows[0]?.id ?? ''
    const patched = this.#patched.get(id, this.#deps.clock.now())
    if (patched === undefined || group.isRetry) return undefined
    const requests = group.pending()
    if (holdersToExchange(requests)?.wanted.length !== 0) return undefined
    const snapshot = { nowMs: patched.nowMs, rows: new Map([[id, { version: 0, ...encode(patched.state) }]]) }
    const decision = applyRequestsInMemory(group.rows, requests, { ...snapshot, processes: undefined })
    return this.try(id, decision, snapshot)?.then((result) => {
      for (const { request, reply, wakeUps } of typeof result === 'string' ? [] : result.decision.results) {
        wakeUps.forEach(this.#deps.onWakeUp)
        request.resolve(reply)
      }
      return undefined
    })
  }

  /** Returns undefined if the decision is not one for a patch, or if `LockWaits` does not allow its wait now. */
  try(id: RowId, decision: Decision, snapshot: RowsSnapshot): Promise<WriteResult> | undefined {
    const { table, waits, statements, hasRivals } = this.#deps
    if (table.dialectName !== 'mysql' || waits.waitMs < ROW_WAIT_MS || !hasRivals(id)) return undefined
    const patch = patchOf(decision, snapshot)
    if (patch === undefined) {
      // The write may extend a lease, and a release without a read would then miss it.
      this.#patched.delete(id)
      return undefined
    }
    const tracker = trackWritingRequests(decision)
    const send = async (): Promise<boolean | 'abandoned' | 'contended'> =>
      (await statements.patch(patch, tracker)) ?? (tracker.wasDropped ? 'abandoned' : 'contended')
    return waits.tryWait(withoutPriority(id), send)?.then((result) => {
      if (result === true) return this.#commit(decision)
      return result === false ? 'contended' : result
    })
  }

  /** Leaves out the refusals, and the row, which nobody knows in full now. */
  #commit({ nowMs, results, outcomes }: Decision): WriteResult {
    const { cache, clock } = this.#deps
    for (const { key, after } of outcomes) {
      cache.delete(key.id)
      this.#patched.set(
        key.id,
        { state: after, nowMs, cachedUntilMs: clock.now() + PRESUMED_MS },
        clock.now(),
      )
    }
    return { decision: { nowMs, results: results.filter(({ writes }) => writes), outcomes: [] }, rows: [] }
  }
}
