/** The randomly drawn parameters of one call and its critical section. */
import type { WorkloadProfile } from './protocol.js'
import type { Random } from '../random.js'
import type { AccessMode } from './access-modes.js'

export interface Plan {
  readonly how: 'acquire' | 'try' | 'using'
  /** Undefined means an unlimited wait, or a single attempt for `try`. */
  readonly waitMs: number | undefined
  readonly abortMs: number | undefined
  /** Undefined means that the watchdog renews the lease. */
  readonly leaseMs: number | undefined
  readonly minHoldMs: number | undefined
  readonly holdMs: number
  /** If set, the holder calls `extend` with this time halfway through the section. */
  readonly extendMs: number | undefined
  /** The number of nested acquisitions in the section. */
  readonly nested: number
  /** Marks the final round, in which every worker acquires every lock. */
  readonly final?: true | undefined
}

/** The longest TTL that a plan may ask for. */
export const LONGEST_TTL_MS = 5_000

export function drawPlan(
  random: Random,
  mode: AccessMode,
  profile: WorkloadProfile,
  watchdogMs: number,
): Plan {
  const { longHoldRate, singleAttemptRate, fixedLeaseRate } = profile
  if (random.chance(singleAttemptRate)) return singleAttemptPlan(random)
  const acquireMethod = random.pick(['acquire', 'using', 'using', 'try'] as const)
  const leaseMs = random.chance(fixedLeaseRate) ? random.between(400, 2_000) : undefined
  const isLongHold = random.chance(longHoldRate)
  return {
    how: acquireMethod,
    waitMs:
      acquireMethod === 'try' ? random.pick([undefined, 60, 400]) : random.pick([undefined, 700, 2_500]),
    abortMs: random.chance(0.15) ? random.between(5, 1_200) : undefined,
    leaseMs,
    minHoldMs: mode.permits === undefined && random.chance(0.05) ? random.between(1, 150) : undefined,
    holdMs: isLongHold
      ? (leaseMs ?? watchdogMs) * random.pick([0.7, 1.3, 2.5])
      : random.pick([0, 2, 5, 10, 25, 60, 150]),
    extendMs: !isLongHold && random.chance(0.1) ? random.between(300, 1_500) : undefined,
    nested: mode.inner.length > 0 && random.chance(0.25) ? random.between(1, 2) : 0,
  }
}

/**
 * Returns a plan for a single attempt with a long lease. If the reply is lost and the library fails to
 * release the lock, the long lease keeps the orphaned owner on the server for the checker to find.
 */
function singleAttemptPlan(random: Random): Plan {
  return {
    how: 'try',
    waitMs: undefined,
    abortMs: undefined,
    leaseMs: LONGEST_TTL_MS,
    minHoldMs: undefined,
    holdMs: random.between(0, 20),
    extendMs: undefined,
    nested: 0,
  }
}

/** Returns a plan for a short hold with default options, as used by nested calls and the final round. */
export function briefPlan(how: Plan['how'], waitMs: number | undefined, holdMs: number): Plan {
  return {
    ...{ how, waitMs, holdMs, nested: 0 },
    abortMs: undefined,
    leaseMs: undefined,
    minHoldMs: undefined,
    extendMs: undefined,
  }
}
