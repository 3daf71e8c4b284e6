/**
 * Computes report figures for the latch, unleased-semaphore and hand-over workloads, so that they fit the
 * same table columns as locks. Each of these workloads runs in rounds, and a round uses one latch, semaphore
 * or lock.
 */
import { TOTAL_PERMITS } from '../workloads/unleased-permits.js'
import { lossesOf } from '../checks/data-loss.js'
import type { Span } from '../history/intervals.js'
import { ROW_NAMES } from '../checks/overlaps.js'
import type { History } from '../history/history.js'

/** The figures of one round, which is a single test of one latch, semaphore or lock. */
export interface Round {
  readonly from: number
  /**
   * How long the waiter took to resume after the latch's last count-down was sent, or after the lock was
   * released.
   */
  readonly idleMs?: number | undefined
  /**
   * What was left unfinished at the end of the round. For a semaphore, it is the number of permits that were
   * not returned. For a latch, it is 1 if the latch never opened. It is always 0 if the server lost data.
   */
  readonly leftOvers?: number | undefined
}

/**
 * Returns the figures of every latch, semaphore and wake-up test, keyed by the report table row that lists
 * them.
 */
export function roundsOf(history: History): ReadonlyMap<string, readonly Round[]> {
  const countUnlessDataLost = (count: number, key: string, span: Span): number =>
    count > 0 && lossesOf(history, key, span).length === 0 ? count : 0
  const latches = history.latches.map(({ latch, from, t, lastAt, openedAt }) => ({
    from,
    idleMs: openedAt === null ? undefined : openedAt - lastAt,
    leftOvers: countUnlessDataLost(openedAt === null ? 1 : 0, latch, { from, to: t }),
  }))
  const semaphores = history.semaphores.map(({ semaphore, from, t, left }) => ({
    from,
    leftOvers: countUnlessDataLost(Math.abs(TOTAL_PERMITS - left), semaphore, { from, to: t }),
  }))
  const handOvers = history.handOvers.map(({ from, releasedAt, grantedAt }) => ({
    from,
    idleMs: grantedAt === null ? undefined : grantedAt - releasedAt,
  }))
  return new Map<string, readonly Round[]>([
    [ROW_NAMES.latches, latches],
    [ROW_NAMES.semaphores, semaphores],
    [ROW_NAMES.handOvers, handOvers],
    [ROW_NAMES.sharedLatches, history.opened],
    [ROW_NAMES.sharedSemaphores, [...history.uses.values()].flat()],
  ])
}
