import { diagnose, warn } from '../../../diagnostics.js'
import { identifyServer } from '../same-server.js'
import type { QuorumLockConfig, QuorumMember } from './quorum.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'

/**
 * For each runtime, the runtimes it has been compared with. A runtime paired with itself marks the count as
 * reported.
 */
const checkedPairs = new WeakMap<LockRuntime, WeakSet<LockRuntime>>()

/**
 * Checks in the background that the members are independent servers, and reports a member count of one or an
 * even number. Each pair of members is checked once.
 */
export function checkIndependence(lock: QuorumLockConfig): void {
  const { members } = lock
  members.forEach((one, i) => {
    members.slice(i + 1).forEach((other, j) => {
      const partners = checkedPairs.get(one.runtime) ?? new WeakSet<LockRuntime>()
      if (partners.has(other.runtime)) return
      checkedPairs.set(one.runtime, partners.add(other.runtime))
      void warnIfDependent(lock, { one, i }, { other, j: i + 1 + j })
    })
  })
  const [first] = members
  if (first === undefined || (members.length % 2 === 1 && members.length > 1)) return
  const partners = checkedPairs.get(first.runtime) ?? new WeakSet<LockRuntime>()
  if (partners.has(first.runtime)) return
  checkedPairs.set(first.runtime, partners.add(first.runtime))
  diagnose(lock.displayName, 'members', memberCountMessage(members.length))
}

function memberCountMessage(count: number): string {
  return count === 1
    ? 'A red lock with one member is no safer than a plain lock and has more overhead. Use at least three members, or a plain lock'
    : `A red lock with ${String(count)} members tolerates no more failures than one with ${String(count - 1)}. Use an odd number of members`
}

async function warnIfDependent(
  lock: QuorumLockConfig,
  { one, i }: { readonly one: QuorumMember; readonly i: number },
  { other, j }: { readonly other: QuorumMember; readonly j: number },
): Promise<void> {
  const [identity, otherIdentity] = await Promise.all([identifyServer(one), identifyServer(other)])
  if (identity === undefined || otherIdentity === undefined) {
    // No answer, so check again on a later use.
    checkedPairs.get(one.runtime)?.delete(other.runtime)
    return
  }
  const relation =
    identity.runId === otherIdentity.runId
      ? 'are the same server'
      : 'have the same data (a primary and its replica)'
  if (identity.runId !== otherIdentity.runId && identity.dataId !== otherIdentity.dataId) return
  const message =
    `Members ${String(i)} and ${String(j)} of lock '${lock.displayName}' ${relation}, so one failure can lose several votes. ` +
    'Outside of tests, give each member an independent server'
  diagnose(lock.displayName, 'members', message)
  warn('HOLDFAST_MEMBERS', message, lock.displayName)
}
