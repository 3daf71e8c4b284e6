import type { ObjectType } from '../../../diagnostics.js'
import type { ResolvedAcquireOptions } from '../../../options/options.js'
import { Busy, LockCall } from '../../waiting/lock-call.js'
import { remind } from '../../acquire/nesting-warnings.js'
import { admit, runCall } from '../../commands/run-call.js'
import { settleGroup } from '../group-call.js'
import type { Member } from '../member.js'
import { HeldMultiLease } from './multi-lease.js'
import { Rounds, type Collected } from './multi-rounds.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { typeOf } from '../../targets/target.js'

/** The locks to acquire together. */
export interface MultiAcquisition {
  readonly title: string
  /** In the order in which the lease names them. */
  readonly members: readonly Member[]
  /** In the order in which all callers of all processes take them. */
  readonly sorted: readonly Member[]
  readonly options: ResolvedAcquireOptions
}

/** Takes all members, or none. @throws what `acquire` throws */
export async function acquireAll(
  runtime: LockRuntime,
  wanted: MultiAcquisition,
): Promise<HeldMultiLease | Busy> {
  const { title, members, options } = wanted
  const entered = admit(runtime, wanted, () => enteredMember(wanted))
  // A red lock among the members tracks its own servers.
  const locks = members.filter(({ key }) => key === undefined)
  const call = new LockCall({ type: 'lock', name: title, title }, options, {
    clock: runtime.clock,
    owner: runtime.newOwner(),
    nested: entered !== undefined,
    outside:
      options.within === undefined ? members.map((member) => member.outside()).find(Boolean) : undefined,
    parts: { type: typeOfAll(members), locks, quorum: locks.length },
  })
  remind(runtime, call)
  return runCall(runtime, call, async () => {
    const taken = await new Rounds(runtime, wanted.sorted, call).run()
    return settleGroup(runtime, call, taken instanceof Busy ? taken : leaseOf(runtime, wanted, taken))
  })
}

/**
 * The group's type in events. A sole member publishes its own release, so the group uses that member's type.
 */
function typeOfAll([first, ...others]: readonly Member[]): ObjectType {
  return first === undefined || others.length > 0 ? 'multiLock' : typeOf(first.target).toldAs
}

/** A member that the call re-enters. @throws TypeError if `within` belongs to none of the members */
function enteredMember({ title, members, options: { within } }: MultiAcquisition): Member | undefined {
  if (within === undefined) return members.find((member) => member.enclosed())
  const named = members.find((member) => member.within(within) !== undefined)
  if (named !== undefined) return named
  throw new TypeError(`within must be a lease of '${title}' or of a part of it, made by the same Holdfast`)
}

function leaseOf(runtime: LockRuntime, wanted: MultiAcquisition, taken: Collected): HeldMultiLease {
  const { title, members, options } = wanted
  const leases = members.flatMap((member) => taken.get(member) ?? [])
  const owner = leases[0]?.owner ?? ''
  return new HeldMultiLease(
    runtime,
    { type: 'multiLock', title, owner, quorum: leases.length, maxHoldMs: options.maxHoldMs },
    leases,
  )
}
