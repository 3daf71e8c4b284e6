import { diagnose, warn } from '../../../diagnostics.js'
import { identify } from '../same-server.js'
import type { QuorumLock, QuorumMember } from './quorum.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'

const checked = new WeakMap<LockRuntime, WeakSet<LockRuntime>>()

/**
 * Checks once, in the background, that the members are independent servers and that their number makes sense.
 */
export function checkMembers(lock: QuorumLock): void {
  const { members } = lock
  members.forEach((one, i) => {
    members.slice(i + 1).forEach((other, j) => {
      const known = checked.get(one.runtime) ?? new WeakSet<LockRuntime>()
      if (known.has(other.runtime)) return
      checked.set(one.runtime, known.add(other.runtime))
      void compare(lock, { one, i }, { other, j: i + 1 + j })
    })
  })
  const [first] = members
  if (first === undefined || (members.length % 2 === 1 && members.length > 1)) return
  const known = checked.get(first.runtime) ?? new WeakSet<LockRuntime>()
  if (known.has(first.runtime)) return
  checked.set(first.runtime, known.add(first.runtime))
  diagnose(lock.title, 'members', countMessage(members.length))
}

function countMessage(count: number): string {
  return count === 1
    ? 'A lock over one server is no safer than a plain lock, which costs less'
    : `A lock over ${String(count)} servers bears no more failures than one over ${String(count - 1)}`
}

async function compare(
  lock: QuorumLock,
  { one, i }: { readonly one: QuorumMember; readonly i: number },
  { other, j }: { readonly other: QuorumMember; readonly j: number },
): Promise<void> {
  const [mine, theirs] = await Promise.all([identify(one), identify(other)])
  if (mine === undefined || theirs === undefined) {
    // No answer, so check again on a later use.
    checked.get(one.runtime)?.delete(other.runtime)
    return
  }
  const what =
    mine.runId === theirs.runId ? 'are the same server' : 'have the same data (a primary and its replica)'
  if (mine.runId !== theirs.runId && mine.dataId !== theirs.dataId) return
  const message =
    `Members ${String(i)} and ${String(j)} of lock '${lock.title}' ${what}: a majority of them proves nothing. ` +
    'Give each a server of its own, where more than tests depend on the lock'
  diagnose(lock.title, 'members', message)
  warn('HOLDFAST_MEMBERS', message, lock.title)
}
