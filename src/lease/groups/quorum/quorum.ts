import { QuorumError, type MemberResult } from '../../../errors.js'
import { isError } from '../../../util/errors.js'
import type { Nesting } from '../../../options/options.js'
import type { HeldLease } from '../../hold/lease.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import type { Target } from '../../targets/target.js'

/** A lock over several servers: the same re-entrant lock on each of them. */
export interface QuorumLockConfig {
  readonly displayName: string
  readonly members: readonly QuorumMember[]
  /** The number of members that form a majority. */
  readonly quorum: number
  /** How long one attempt waits for a member; undefined: a part of the lease time. */
  readonly memberTimeoutMs: number | undefined
  readonly nesting: Nesting
  /** Equal for two objects if they are the same lock on the same members. */
  readonly key: string
}

/** The lock on one server. */
export interface QuorumMember {
  readonly runtime: LockRuntime
  readonly target: Target
}

/** What one member answered. */
export interface Vote {
  readonly result: MemberResult
  /** Set if the member granted. */
  readonly lease?: HeldLease
  /** Set if the member is busy: its holder's remaining TTL, or -1 if there is none. */
  readonly ttlMs?: number
}

/** What an attempt may have left on a member that did not answer it. */
export interface UnansweredAttempt {
  readonly owner: string
  readonly undo: () => void
}

const MIN_MEMBER_TIMEOUT_MS = 50
const MAX_MEMBER_TIMEOUT_MS = 500

/** How long an attempt waits for a member. Short relative to the lease, so a hung member cannot use it up. */
export function memberTimeoutMs(lock: QuorumLockConfig, leaseMs: number | undefined): number {
  if (lock.memberTimeoutMs !== undefined) return lock.memberTimeoutMs
  const leaseFractionMs = initialTtlMs(lock, leaseMs) / 10
  const commandTimeoutMs = Math.min(...lock.members.map(({ runtime }) => runtime.settings.commandTimeout))
  return Math.min(commandTimeoutMs, MAX_MEMBER_TIMEOUT_MS, Math.max(MIN_MEMBER_TIMEOUT_MS, leaseFractionMs))
}

/** The TTL that a grant begins with; without a lease time the shortest of the members' watchdogs counts. */
export function initialTtlMs(lock: QuorumLockConfig, leaseMs: number | undefined): number {
  return leaseMs ?? Math.min(...lock.members.map(({ runtime }) => runtime.settings.lockWatchdogTimeout))
}

/** The error when too few members have answered; a lock over one server fails as a plain one does. */
export function quorumError(
  {
    displayName,
    quorum,
    size,
  }: { readonly displayName: string; readonly quorum: number; readonly size: number },
  results: readonly MemberResult[],
): Error {
  const failed = results.find((result) => result.outcome === 'error')
  if (size === 1 && isError(failed?.error)) return failed.error
  return new QuorumError(displayName, quorum, results)
}
