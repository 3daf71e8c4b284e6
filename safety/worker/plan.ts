/** The randomly drawn parameters of one call and its critical section. */
import type { WorkloadProfile } from './protocol.ts'
import type { Random } from '../random.ts'
import type { AccessMode } from './access-modes.ts'

export interface Plan {
  readonly how: 'acquire' | 'try' | 'using'
  /**
   * How long the call may wait for the lock. If undefined, `acquire` and `using` wait indefinitely, and `try`
   * makes a single attempt.
   */
  readonly waitMs: number | undefined
  readonly abortMs: number | undefined
  /** The fixed lease time. If undefined, the watchdog renews the lease until it is released. */
  readonly leaseMs: number | undefined
  readonly minHoldMs: number | undefined
  readonly holdMs: number
  /** If set, the holder extends its lease to this duration halfway through the critical section. */
  readonly extendMs: number | undefined
  /** How many more times the holder acquires a lock from inside its critical section. */
  readonly nested: number
  /** Set for the calls made after all faults have ended, when every worker acquires every lock once more. */
  readonly final?: true | undefined
}

/** The longest lease time that a worker may request for a lock. */
export const LONGEST_TTL_MS = 5_000

export function randomPlan(
  random: Random,
  mode: AccessMode,
  profile: WorkloadProfile,
  watchdogMs: number,
): Plan {
  const { longHoldRate, singleAttemptRate, fixedLeaseRate } = profile
  if (random.chance(singleAttemptRate)) return singleAttemptPlan(random)
  const acquireMethod = random.pick(['acquire', 'using', 'using', 'try'] as const)
  const leaseMs = random.chance(fixedLeaseRate) ? fixedLeaseMs(random) : undefined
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

/** Half of the fixed leases have the same time, because only those are handed over without a command. */
function fixedLeaseMs(random: Random): number {
  const leaseMs = random.between(400, 2_000)
  return leaseMs > 800 && leaseMs < 1_600 ? 1_200 : leaseMs
}

/**
 * Returns a plan that tries to acquire only once, with a long lease. This tests the cleanup after a lost
 * reply: if the library fails to release the lock, the lock stays on the server long enough for the checker
 * to find it.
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

/**
 * Returns a plan that holds the lock briefly with default options. It is used for nested calls, and for the
 * last acquisition of each lock at the end of the run.
 */
export function shortHoldPlan(how: Plan['how'], waitMs: number | undefined, holdMs: number): Plan {
  return {
    ...{ how, waitMs, holdMs, nested: 0 },
    abortMs: undefined,
    leaseMs: undefined,
    minHoldMs: undefined,
    extendMs: undefined,
  }
}
