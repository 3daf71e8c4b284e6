import { QuorumError, type MemberResult } from '../../../errors.ts'
import { isError } from '../../../util/errors.ts'
import type { Nesting } from '../../../options/options.ts'
import type { HeldLease } from '../../hold/lease.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'
import type { Target } from '../../targets/target.ts'

/** Describes a quorum lock (red lock): the same re-entrant lock on each of several servers. */
export interface QuorumLockConfig {
  readonly displayName: string
  readonly members: readonly QuorumMember[]
  /** The number of members that form a majority. */
  readonly quorum: number
  /** How long one attempt waits for a member. If undefined, it is derived from the lease time. */
  readonly memberTimeoutMs: number | undefined
  readonly nesting: Nesting
  /** Identifies the lock: two lock objects with the same name and members have the same key. */
  readonly key: string
}

/** One server of a quorum lock, and the lock on that server. */
export interface QuorumMember {
  readonly runtime: LockRuntime
  readonly target: Target
}

/** One server's response to an attempt to acquire a quorum lock. */
export interface Vote {
  readonly result: MemberResult
  /** The member's lease, if it granted the lock. */
  readonly lease?: HeldLease
  /** Set if another owner holds the lock on this server: the remaining TTL, or -1 if the lock has no TTL. */
  readonly ttlMs?: number
}

/** An attempt that a member did not answer and that may have acquired the lock there. */
export interface UnansweredAttempt {
  readonly owner: string
  readonly undo: () => void
}

const MIN_MEMBER_TIMEOUT_MS = 50
const MAX_MEMBER_TIMEOUT_MS = 500

/**
 * Returns how long an acquire attempt waits for one server. The default is a small fraction of the lease
 * time, so that the lease does not run out while the attempt waits for a hung server.
 */
export function memberTimeoutMs(lock: QuorumLockConfig, leaseMs: number | undefined): number {
  if (lock.memberTimeoutMs !== undefined) return lock.memberTimeoutMs
  const tenthOfTtlMs = initialTtlMs(lock, leaseMs) / 10
  const commandTimeoutMs = Math.min(...lock.members.map(({ runtime }) => runtime.settings.commandTimeout))
  return Math.min(commandTimeoutMs, MAX_MEMBER_TIMEOUT_MS, Math.max(MIN_MEMBER_TIMEOUT_MS, tenthOfTtlMs))
}

/**
 * Returns the TTL of a new grant: the lease time, or else the shortest watchdog timeout among the members.
 */
export function initialTtlMs(lock: QuorumLockConfig, leaseMs: number | undefined): number {
  return leaseMs ?? Math.min(...lock.members.map(({ runtime }) => runtime.settings.lockWatchdogTimeout))
}

/**
 * Returns the owner that is listed most often, and how often. Undefined entries stand for unknown owners and
 * do not count.
 */
export function mostFrequentOwner(owners: readonly (string | undefined)[]): {
  readonly owner: string | undefined
  readonly count: number
} {
  const tallies = owners.map((owner) => ({
    owner,
    count: owner === undefined ? 0 : owners.filter((other) => other === owner).length,
  }))
  return tallies.sort((a, b) => b.count - a.count)[0] ?? { owner: undefined, count: 0 }
}

/**
 * Creates the error for an operation that too few members completed. With a single member, returns that
 * member's own error.
 */
export function createQuorumError(
  { displayName, quorum, members }: QuorumLockConfig,
  results: readonly MemberResult[],
): Error {
  const failedResult = results.find((result) => result.outcome === 'error')
  if (members.length === 1 && isError(failedResult?.error)) return failedResult.error
  return new QuorumError(displayName, quorum, results)
}
