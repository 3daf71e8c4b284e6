import { UnavailableError } from '../../../errors.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import type { Call } from '../../commands/call.js'
import { isServerTrouble } from '../../commands/failures.js'
import { LockCall, type Busy } from '../../waiting/lock-call.js'
import { remind, tellIfCarried } from '../../acquire/nesting-warnings.js'
import { LockQueue } from '../../waiting/lock-queue.js'
import { admit, runCall } from '../../commands/run-call.js'
import { settleGroup } from '../group-call.js'
import { checkMembers } from './independence.js'
import { GroupLease, partOf } from '../group-lease.js'
import { HeldLease } from '../../hold/lease.js'
import { inTurn } from '../../commands/sibling-instances.js'
import { insideOf, outsideOf } from '../../acquire/nesting.js'
import { leaseTimeOf, type QuorumLock, type QuorumMember } from './quorum.js'
import { QuorumAttempt } from './quorum-attempt.js'
import { HeldQuorumLease } from './quorum-lease.js'
import { quorumTopic } from './quorum-subscription.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import type { LiveStep } from '../../hold/scope.js'
import { typeOf } from '../../targets/target.js'
import { attemptOnce, waitInQueue, type Attempting } from '../../acquire/wait.js'

/** How to take the lock. */
export interface QuorumAcquisition {
  readonly options: ResolvedAcquireOptions
  /** The call that this one is a part of. */
  readonly parent?: Call | undefined
}

/** A call for a quorum lock. It fails with the members' error, unwrapped from the attempt's `cause`. */
class QuorumCall extends LockCall {
  override failure(error: unknown): unknown {
    const failure = super.failure(error)
    return failure instanceof UnavailableError && isServerTrouble(failure.cause) ? failure.cause : failure
  }
}

/** Takes the lock on a majority of the members. @throws what `acquire` throws, and QuorumError */
export async function acquireQuorum(
  runtime: LockRuntime,
  lock: QuorumLock,
  { options, parent }: QuorumAcquisition,
): Promise<HeldQuorumLease | Busy> {
  const { title } = lock
  const enclosing = options.within === undefined ? enclosedQuorum(lock) : undefined
  const entered = admit(runtime, { title, options }, () => enclosing?.lease ?? namedBy(lock, options))
  checkMembers(lock)
  const call = new QuorumCall({ type: 'lock', name: title, title }, options, {
    clock: runtime.clock,
    owner: runtime.newOwner(),
    nested: entered !== undefined,
    parent,
    outside: entered === undefined ? outsideQuorum(lock) : undefined,
    parts: { type: 'redLock', locks: lock.members, quorum: lock.quorum },
  })
  remind(runtime, call)
  const outer = entered?.voteOf instanceof HeldQuorumLease ? entered.voteOf : undefined
  return runCall(runtime, call, async () => {
    const waiting = options.waitTimeMs === 0 ? attemptOnce : waitInQueue
    const result = await waiting(runtime, call, attemptingOn(lock, outer))
    if (result instanceof HeldQuorumLease && enclosing !== undefined) await tellIfCarried(call, enclosing)
    return settleGroup(runtime, call, result)
  })
}

/**
 * The member lease that `within` is or contains.
 * @throws TypeError if `within` is unrelated to the lock; LeaseLostError or NotHeldError if it is over
 */
function namedBy({ title, members }: QuorumLock, { within }: ResolvedAcquireOptions): HeldLease | undefined {
  if (within === undefined) return undefined
  if ((within instanceof HeldLease || within instanceof GroupLease) && !within.live) within.assertHeld()
  for (const { runtime, target } of members) {
    const part = partOf(within, runtime, target)
    if (part !== undefined) return part
  }
  throw new TypeError(`within must be a lease of lock '${title}', made by the same Holdfast`)
}

/** The outer lease on a member that the calling code re-enters. */
export function enclosedQuorum({ members, nesting }: QuorumLock): LiveStep | undefined {
  return first(members, ({ runtime, target }) => insideOf(runtime, { target, nesting }))
}

/** The outer lease on a member that the calling code may not re-enter, and so has to wait for. */
export function outsideQuorum({ members, nesting }: QuorumLock): LiveStep | undefined {
  return first(members, ({ runtime, target }) => outsideOf(runtime, { target, nesting }))
}

function first(
  members: QuorumLock['members'],
  find: (member: QuorumMember) => LiveStep | undefined,
): LiveStep | undefined {
  return members.map(find).find((step) => step !== undefined)
}

function attemptingOn(lock: QuorumLock, outer: HeldQuorumLease | undefined): Attempting<HeldQuorumLease> {
  // The prefix keeps the members' own locks, which have the same name, from counting as rivals.
  const name = `red ${lock.title}`
  return {
    attempt: (runtime, call) =>
      inTurn<HeldQuorumLease | Busy | 'again'>({
        name,
        who: runtime.commands,
        run: () => new QuorumAttempt(runtime, lock, { call, outer }).run(),
        isGrant: (result) => result instanceof HeldQuorumLease,
      }),
    queue: (runtime, call) => {
      const setting = {
        messages: quorumTopic(lock, { name, who: runtime.commands }),
        runtime,
        topic: typeOf(call.target).topic(call.target, call.owner),
      }
      const make = (onEmpty: () => void): LockQueue => new LockQueue(call.target, { ...setting, onEmpty })
      // A nested call gets its own queue, or it would wait behind callers that are waiting for its outer
      // lease.
      return call.nested ? make(() => undefined) : runtime.sharedQueue(lock.key, make)
    },
    granted: (_runtime, { options }, queue) => {
      queue.granted(leaseTimeOf(lock, options.leaseMs))
    },
  }
}
