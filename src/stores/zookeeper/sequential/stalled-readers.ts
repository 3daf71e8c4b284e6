import type { Clock } from '../../../util/clock.js'
import { firstOf, isExhausted, sharesOf, Stall } from '../../../engine/model/sequence-queue.js'
import type { Claim } from './local-entry.js'
import type { Line, StoredPlace } from './adapter.js'

/** The shortest time that a reader waits behind a writer before it joins an active reader, which may depend on it. */
export const PATIENCE_MS = 5_000

/** An active reader to join now, or the time until the next check. */
export type Passage = { readonly beside: StoredPlace } | { readonly afterMs: number }

/**
 * Decides when a reader passes waiting writers to join a reader of another process. That reader may be waiting
 * for this one, while the writer waits for both. So the queue gives way if no active reader leaves.
 */
export class StalledReaders {
  readonly #clock: Clock
  readonly #stalls = new WeakMap<Claim, Stall>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Checks the queue for a reader that waits behind a writer. */
  async check(claim: Claim, { places }: Line): Promise<Passage> {
    const { holding, waiting } = sharesOf(places)
    const [beside] = holding
    const writer = firstOf(waiting)
    const onlyReaders = holding.every(({ kind }) => kind === 'read')
    if (beside === undefined || writer === undefined || !onlyReaders || places.some(hasNoOrder)) {
      this.#stalls.delete(claim)
      return { afterMs: Infinity }
    }
    const stall = this.#stalls.get(claim) ?? new Stall()
    this.#stalls.set(claim, stall)
    const stalledMs = stall.observe(holding, this.#clock.now())
    const patienceMs = stalledMs < PATIENCE_MS ? PATIENCE_MS : await patienceFor(claim, holding, writer)
    if (stalledMs < patienceMs) return { afterMs: patienceMs - stalledMs }
    claim.notePatience(stalledMs)
    return { beside }
  }
}

function hasNoOrder({ number }: StoredPlace): boolean {
  return isExhausted(number)
}

/**
 * Twice as long as the writer had waited when it was last passed. With a fixed time, longer reads would always
 * overlap and the writer would starve.
 */
async function patienceFor(
  { session }: Claim,
  readers: readonly StoredPlace[],
  writer: StoredPlace,
): Promise<number> {
  const [queuedAt, ...enteredAt] = await Promise.all(
    [writer, ...readers].map((one) => session.createdAt(one)),
  )
  // If one of these nodes has been deleted meanwhile, the queue is moving.
  if (queuedAt === undefined || enteredAt.includes(undefined)) return Infinity
  return Math.max(PATIENCE_MS, ...enteredAt.map((at = 0) => 2 * (at - queuedAt)))
}
