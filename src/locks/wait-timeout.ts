/** Explains why a call for a lock has timed out. */
import { WaitTimeoutError } from '../errors.ts'
import { findNestedLease, reentryAdviceFor } from '../lease/acquire/self-wait.ts'
import { findMemberLease } from '../lease/groups/group-lease.ts'
import { findOwnBlocker, type GroupMember } from '../lease/groups/member.ts'
import { BusyMember } from '../lease/groups/multi/member-outcomes.ts'
import { HeldLease } from '../lease/hold/lease.ts'
import type { Busy } from '../lease/waiting/lock-call.ts'
import { needsManualRelease } from '../lease/warnings/self-wait.ts'

/** Each timeout searches the holds, so without a limit, a burst of timeouts would block the event loop for seconds. */
const MAX_SEARCHED_HOLDS = 1_000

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
    advice: member && (adviseInCallback(member, within) ?? adviseOnManualLease(member, blocker?.holder)),
  })
}

/** A listener or queued job inherits the holder's async context too. It must not re-enter, so the advice has a condition. */
function adviseInCallback(member: GroupMember, within: object | undefined): string | undefined {
  const start = "This call comes from the holder's own callback. If the callback awaits it,"
  if (findOwnBlocker(member, within) !== undefined)
    return `${start} ${reentryAdviceFor(member.target).replace(/^./, (first) => first.toLowerCase())}`
  const hasPassedOuterLease = (member.servers ?? [member]).some(({ runtime, target }) => {
    const outerLease = within && findMemberLease(within, runtime, target)
    return outerLease !== undefined && findNestedLease(runtime, target, outerLease) !== undefined
  })
  return hasPassedOuterLease ? `${start} pass the lease of the innermost callback as within` : undefined
}

/** A lease from `acquire()` has no callback, so nothing shows whether it is the caller's. */
function adviseOnManualLease(member: GroupMember, holder: string | undefined): string | undefined {
  if (member.target.type === 'leader' || holder?.startsWith(member.runtime.clientId) !== true)
    return undefined
  const hold = (member.servers ?? [member])
    .filter(({ runtime }) => runtime.watchdog.size <= MAX_SEARCHED_HOLDS)
    .map(({ runtime }) => runtime.watchdog.holds().find(({ owner }) => owner === holder))
    .find((found) => found !== undefined)
  const lease = hold?.leases[0]
  if (!(lease instanceof HeldLease) || !needsManualRelease(lease)) return undefined
  const origin = `This process took it with acquire() at ${String(lease.origin)}`
  return member.reentrant && lease.hold.target.type !== 'read'
    ? `${origin}. If the caller has that lease, pass it as the within option`
    : origin
}
