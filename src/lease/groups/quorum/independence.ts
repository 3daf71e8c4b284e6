import { diagnose, warn } from '../../../diagnostics.ts'
import { identifyServer } from '../same-server.ts'
import type { QuorumLockConfig, QuorumMember } from './quorum.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'

/**
 * The pairs of `Holdfast` instances that were already checked for using the same server. The map also
 * prevents repeated advice about an even number of members or a single member: after that advice, the first
 * member's instance is stored as a pair with itself.
 */
const checkedPairs = new WeakMap<LockRuntime, WeakSet<LockRuntime>>()

/**
 * Warns if two members of a quorum lock are the same server, or a primary and its replica. Each pair is
 * checked once, in the background. Also emits a diagnostic event if the lock has only one member or an even
 * number of members.
 */
export function checkIndependence(lock: QuorumLockConfig): void {
  const { members } = lock
  members.forEach((member, i) => {
    members.slice(i + 1).forEach((otherMember, j) => {
      const comparedRuntimes = checkedPairs.get(member.runtime) ?? new WeakSet<LockRuntime>()
      if (comparedRuntimes.has(otherMember.runtime)) return
      checkedPairs.set(member.runtime, comparedRuntimes.add(otherMember.runtime))
      void warnIfSameServerOrData(lock, { one: member, i }, { other: otherMember, j: i + 1 + j })
    })
  })
  const [first] = members
  if (first === undefined || (members.length % 2 === 1 && members.length > 1)) return
  const comparedRuntimes = checkedPairs.get(first.runtime) ?? new WeakSet<LockRuntime>()
  if (comparedRuntimes.has(first.runtime)) return
  checkedPairs.set(first.runtime, comparedRuntimes.add(first.runtime))
  diagnose(lock.displayName, 'members', memberCountMessage(members.length))
}

function memberCountMessage(count: number): string {
  return count === 1
    ? 'A red lock with one member is no safer than a plain lock and has more overhead. Use at least three members, or a plain lock. Stop all programs that use the lock before you change its members'
    : `A red lock with ${String(count)} members tolerates no more failures than one with ${String(count - 1)}. Use an odd number of members`
}

async function warnIfSameServerOrData(
  lock: QuorumLockConfig,
  { one: member, i }: { readonly one: QuorumMember; readonly i: number },
  { other: otherMember, j }: { readonly other: QuorumMember; readonly j: number },
): Promise<void> {
  const [identity, otherIdentity] = await Promise.all([identifyServer(member), identifyServer(otherMember)])
  if (identity === undefined || otherIdentity === undefined) {
    // A server did not answer, so check this pair again the next time the lock is used.
    checkedPairs.get(member.runtime)?.delete(otherMember.runtime)
    return
  }
  const overlapDescription =
    identity.runId === otherIdentity.runId
      ? 'are the same server'
      : 'have the same data (a primary and its replica)'
  if (identity.runId !== otherIdentity.runId && identity.dataId !== otherIdentity.dataId) return
  const message =
    `Members ${String(i)} and ${String(j)} of lock '${lock.displayName}' ${overlapDescription}, so one failure can lose several votes. ` +
    'Outside of tests, give each member an independent server'
  diagnose(lock.displayName, 'members', message)
  warn('HOLDFAST_MEMBERS', message, lock.displayName)
}
