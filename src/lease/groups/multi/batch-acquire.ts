import { newDelivery } from '../../../engine/engine.ts'
import type { MultiAcquireReply } from '../../../engine/operations.ts'
import { createLease, leaseMsOf, throwIfLeaseTooShort, replaceOwner } from '../../acquire/attempt.ts'
import { Busy, BUSY_RESERVED, LockCall } from '../../waiting/lock-call.ts'
import { maybeApplied } from '../../commands/failures.ts'
import type { HeldLease } from '../../hold/lease.ts'
import { wrongLockTypeError } from '../../acquire/holders.ts'
import type { GroupMember } from '../member.ts'
import type { LockRuntime } from '../../waiting/lock-runtime.ts'
import { waitedMsOf } from '../../waiting/reserver.ts'
import { wallOffset } from '../../hold/deadline.ts'
import { bindIf, endsWithProcess } from '../../targets/process-bound.ts'

/** The result of trying to acquire all members with one command. */
export type BatchResult =
  | { readonly leases: ReadonlyMap<GroupMember, HeldLease> }
  /** Nothing was acquired, because the member at `index` was unavailable. */
  | { readonly busy: Busy; readonly index: number }

/**
 * Whether one command can acquire all of these locks. They must be plain locks on the same engine and in the
 * same hash slot. Their number must not exceed the engine's batch limit, and the caller must not be
 * re-entering any of them.
 */
export function canAcquireInBatch(members: readonly GroupMember[]): boolean {
  const [first] = members
  if (first === undefined || members.length < 2) return false
  const { runtime, target } = first
  const { engine } = runtime.commands
  if (members.length > (engine.maxNames ?? Infinity)) return false
  const slot = engine.batchKey(target.name)
  return members.every(
    (member) =>
      member.batchable &&
      member.runtime === runtime &&
      engine.batchKey(member.target.name) === slot &&
      !member.wouldReenter(),
  )
}

/**
 * Acquires all of the locks with one command, or none of them.
 * @throws EngineError if the command fails; WrongTypeError if a name holds unrelated data
 */
export async function attemptBatch(
  runtime: LockRuntime,
  call: LockCall,
  members: readonly GroupMember[],
): Promise<BatchResult> {
  const { commands, clock, compensations } = runtime
  const { owner, options } = call
  const leaseMs = leaseMsOf(runtime, call)
  const names = members.map(({ target }) => target.name)
  const delivery = newDelivery()
  const wallOffsetMs = wallOffset(clock)
  const sendOptions = {
    deadlineMs: call.attemptDeadline(commands.timeoutMs),
    keepAlive: true,
    interrupt: call,
  }
  const undoAll = (): void => {
    for (const { target } of members) compensations.acquire(target, owner, leaseMs)
    replaceOwner(runtime, call)
  }
  let reply: MultiAcquireReply
  try {
    const waitedMs = waitedMsOf(call, clock.now())
    const operation = { op: 'multi.acquire', names, owner, leaseMs, waitedMs } as const
    reply = await commands.send(bindIf(endsWithProcess(runtime, options), operation), delivery, sendOptions)
  } catch (error) {
    if (delivery.sends > 0 && maybeApplied(error)) undoAll()
    throw error
  }
  if (reply.outcome !== 'granted') {
    // If the command may have been sent twice, the other copy could still acquire the locks later. Release
    // them all to cancel that copy.
    if (!delivery.atMostOnce) undoAll()
    else if (reply.outcome === 'dead') replaceOwner(runtime, call)
    return toBusyResult(reply, members)
  }
  const grant = {
    sentAtMs: delivery.firstSentAtMs,
    wallOffsetMs,
    ttlMs: leaseMs,
    grantedTtlMs: reply.grantedTtlMs,
    sentOnce: delivery.atMostOnce,
    token: 0,
  }
  const result = acceptAllOrNone(
    members.map((member) => {
      const memberCall = new LockCall(
        member.target,
        { ...options, signal: undefined, maxHoldMs: Infinity },
        { clock, owner },
      )
      return [member, createLease(runtime, memberCall, grant)] as const
    }),
  )
  if ('busy' in result) {
    call.recordChange()
    replaceOwner(runtime, call)
    // A call with a `waitTime` of 0 gets no second attempt, so it fails as soon as one grant has expired on
    // arrival.
    throwIfLeaseTooShort(call, clock.now() - delivery.firstSentAtMs, options.waitTimeMs === 0 ? 1 : undefined)
  }
  return result
}

function toBusyResult(
  reply: Exclude<MultiAcquireReply, { readonly outcome: 'granted' }>,
  members: readonly GroupMember[],
): BatchResult {
  const member = members[reply.index]
  if (reply.outcome === 'wrongType' && member !== undefined) throw wrongLockTypeError(member.target, reply)
  if (reply.outcome === 'reserved') return { busy: BUSY_RESERVED, index: reply.index }
  return { busy: new Busy(reply.outcome === 'busy' ? reply : undefined), index: reply.index }
}

/**
 * Returns the leases if all of them are still valid. If any lease expired before the reply arrived, releases
 * the valid ones too. The expired ones have already been released.
 */
function acceptAllOrNone(results: readonly (readonly [GroupMember, HeldLease | 'retry'])[]): BatchResult {
  const leases = new Map<GroupMember, HeldLease>()
  for (const [member, result] of results) if (result !== 'retry') leases.set(member, result)
  if (leases.size === results.length) return { leases }
  for (const lease of leases.values()) void lease.release()
  return { busy: new Busy(undefined), index: 0 }
}
