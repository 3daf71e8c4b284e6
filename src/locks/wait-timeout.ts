/** Explains why a call for a lock has timed out. */
import { WaitTimeoutError } from '../errors.js'
import { reentryAdviceFor } from '../lease/acquire/self-wait.js'
import { findOwnBlocker, type GroupMember } from '../lease/groups/member.js'
import { BusyMember } from '../lease/groups/multi/member-outcomes.js'
import { HeldLease } from '../lease/hold/lease.js'
import type { Busy } from '../lease/waiting/lock-call.js'
import { needsManualRelease } from '../lease/warnings/self-wait.js'

interface TimedOutCall {
  /** The lock that was asked for. A multi-lock is not a member, but its result names one. */
  readonly lock: { readonly name: string; readonly asMember?: GroupMember }
  readonly waitTimeMs: number
  readonly within: object | undefined
}

export function waitTimeoutError(busy: Busy, { lock, waitTimeMs, within }: TimedOutCall): WaitTimeoutError {
  const member = busy instanceof BusyMember ? busy.member : lock.asMember
  const name = member?.target.displayName ?? lock.name
  const subject = name === lock.name ? `Lock '${name}'` : `Lock '${name}', a member of this multi-lock,`
  const { blocker, isReserved } = busy
  return new WaitTimeoutError(lock.name, waitTimeMs, {
    problem: `${subject} is still ${isReserved ? 'reserved for an earlier caller' : 'held'}`,
    holder:
      blocker && !isReserved
        ? { ...blocker, who: member?.runtime.holderInfoCache.describe(blocker.holder) }
        : undefined,
    advice: member && adviseOnOwnHold(member, within, blocker?.holder),
  })
}

function adviseOnOwnHold(
  member: GroupMember,
  within: object | undefined,
  holder: string | undefined,
): string | undefined {
  const { runtime, target, reentrant } = member
  const advice = reentryAdviceFor(target)
  if (findOwnBlocker(member, within) !== undefined)
    return `The caller itself holds it: this call was made inside the holder's callback. ${advice}`
  // A lease from `acquire()` has no callback, so nothing shows whether it is the caller's.
  if (!reentrant || holder?.startsWith(runtime.clientId) !== true) return undefined
  const hold = runtime.watchdog.holds().find(({ owner }) => owner === holder)
  const lease = hold?.target.type === 'read' ? undefined : hold?.leases[0]
  return lease instanceof HeldLease && target.type !== 'leader' && needsManualRelease(lease)
    ? `This process took it with acquire() at ${String(lease.origin)}. If the caller has that lease, pass it as the within option`
    : undefined
}
