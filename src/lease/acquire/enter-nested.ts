import { EngineError, newDelivery } from '../../engine/engine.ts'
import { LeaseLostError, SelfHeldError, WrongTypeError } from '../../errors.ts'
import { ownTtlOf } from '../../options/options.ts'
import { Busy, type LockCall } from '../waiting/lock-call.ts'
import { sleep } from '../commands/sleep.ts'
import { toUnavailableError } from '../commands/failures.ts'
import { leaseMsOf, tokenOf } from './attempt.ts'
import { makeLease } from '../hold/lease-subtypes.ts'
import type { HeldLease } from '../hold/lease.ts'
import { invalidTokenError, wrongLockTypeError } from './holders.ts'
import { recordNesting } from './self-wait.ts'
import { leaveHold } from '../hold/release.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'
import { typeOf } from '../targets/target.ts'
import { wallOffset } from '../hold/deadline.ts'
import type { Hold } from '../hold/hold.ts'

const EARLIER_COMMANDS_TIMEOUT_ERROR = new EngineError(
  'Timed out waiting for replies to earlier commands of the enclosing lease',
  {
    kind: 'unavailable',
    outcome: 'not-applied',
  },
)

/**
 * Re-enters the lock that the outer lease holds. Only one nested call may use that lease at a time, so this
 * call first waits for any other nested call to release. Resolves to `closed` if the outer lease ends before
 * this call has re-entered it.
 */
export async function enterNested(
  runtime: LockRuntime,
  call: LockCall,
  outerLease: HeldLease,
): Promise<HeldLease | Busy | 'closed'> {
  // A read lock is shared, so concurrent nested calls need not take turns.
  if (typeOf(call.target).isReadLock === true)
    return outerLease.live
      ? createNestedLease(runtime, call, outerLease)
      : handleEndedOuterLease(call, outerLease)
  const { waitTimeMs } = call.options
  const { nestedQueue } = outerLease
  if (!nestedQueue.tryEnter()) {
    if (nestedQueue.closed) return handleEndedOuterLease(call, outerLease)
    if (waitTimeMs === 0) return new Busy(undefined)
    // A multi-lock waits for as long as its `waitTime` allows, also for a member that it re-enters.
    const hasTimeLimit = waitTimeMs !== Infinity || call.wholeCall !== call
    runtime.waitMonitor.begin()
    const outcome = await nestedQueue.enter(
      call,
      hasTimeLimit ? call.remainingMs : runtime.settings.lockWatchdogTimeout,
    )
    if (outcome === 'interrupted') throw call.reason
    if (outcome === 'closed') return handleEndedOuterLease(call, outerLease)
    if (outcome === 'timeout' && hasTimeLimit) return new Busy(undefined)
    if (outcome === 'timeout')
      throw new SelfHeldError(
        call.target.displayName,
        'timed out waiting for another nested lease inside the same outer lease. Release that nested lease first',
      )
  }
  if (outerLease.released) return handleEndedOuterLease(call, outerLease)
  try {
    const lease = await createNestedLease(runtime, call, outerLease)
    if (lease !== 'closed') recordNesting(lease, outerLease)
    return lease
  } catch (error) {
    nestedQueue.leave()
    throw error
  }
}

/**
 * Handles a nested call whose outer lease has ended. Throws if the caller passed that lease as `within`.
 * Otherwise returns `closed`, which makes the call try the next enclosing lease.
 */
function handleEndedOuterLease(call: LockCall, outerLease: HeldLease): 'closed' {
  if (call.options.within !== undefined) outerLease.assertLive()
  return 'closed'
}

async function createNestedLease(
  runtime: LockRuntime,
  call: LockCall,
  outerLease: HeldLease,
): Promise<HeldLease | 'closed'> {
  const { hold } = outerLease
  const { options, target } = call
  await incrementSerially(runtime, call, hold)
  if (outerLease.released) {
    // The outer lease was released while this call was incrementing the hold count, so this call will not get
    // a lease. If the owner still holds the lock through other leases, decrement the count again.
    if (hold.state === 'held') void leaveHold(runtime, hold)
    return handleEndedOuterLease(call, outerLease)
  }
  outerLease.assertLive()
  return makeLease(runtime, {
    target,
    hold,
    watched: options.leaseMs === undefined,
    renewedTtlMs: options.renewedTtlMs,
    maxHoldMs: options.maxHoldMs,
    onEnd:
      typeOf(target).isReadLock === true
        ? undefined
        : () => {
            outerLease.nestedQueue.leave()
          },
  })
}

/**
 * Increments the hold count once the owner's earlier commands have finished. Stops waiting for those commands
 * at the attempt's deadline.
 */
async function incrementSerially(runtime: LockRuntime, call: LockCall, hold: Hold): Promise<void> {
  const { clock, commands } = runtime
  const queuedCommandState = { started: false, timedOut: false, onStart: (): void => undefined }
  const pendingIncrement = hold.enqueue(async () => {
    queuedCommandState.started = true
    queuedCommandState.onStart()
    if (!queuedCommandState.timedOut) await incrementHoldCount(runtime, call, hold)
  })
  if (queuedCommandState.started) return pendingIncrement
  const outcome = await sleep<'started'>(call, {
    clock,
    ms: call.attemptDeadline(commands.timeoutMs) - clock.now(),
    wakeable: (wake) => {
      queuedCommandState.onStart = () => {
        wake('started')
      }
      return () => undefined
    },
  })
  if (outcome === 'started') return pendingIncrement
  queuedCommandState.timedOut = true
  continueWithoutReply(call, hold, { error: EARLIER_COMMANDS_TIMEOUT_ERROR, sent: false })
}

async function incrementHoldCount(runtime: LockRuntime, call: LockCall, hold: Hold): Promise<void> {
  const { clock, commands } = runtime
  const { target } = call
  if (hold.countFrozen && !needsReply(call, hold)) return
  const ttlMs = hold.deadline.ttlToRequest(leaseMsOf(runtime, call))
  // Send a hold count of at least 2. The store treats a count of 1 as a new acquire, and would grant the lock
  // again instead of reporting that it was lost.
  const count = hold.countFrozen ? Math.max(2, hold.count) : hold.count + 1
  const delivery = newDelivery()
  const startedAtMs = clock.now()
  const wallOffsetMs = wallOffset(clock)
  try {
    const deadlineMs = call.attemptDeadline(commands.timeoutMs)
    const reentry = typeOf(target).acquire(target, hold.owner, { count, leaseMs: ttlMs })
    const operation = call.options.mayEndWithProcess ? reentry : hold.withdrawBinding(reentry)
    const reply = await commands.send(operation, delivery, {
      deadlineMs,
      keepAlive: true,
      interrupt: call,
    })
    if (reply.outcome === 'granted') {
      hold.recordCount(count)
      hold.recordToken(tokenOf(reply))
      // ZooKeeper answers a re-entry from an earlier confirmation, which does not cover a sleep of the machine since.
      if (delivery.firstSentAtMs < startedAtMs && hold.deadline.isDoubtful()) return
      hold.acknowledge({
        sentAtMs: delivery.firstSentAtMs,
        wallOffsetMs,
        ttlMs,
        grantedTtlMs: reply.grantedTtlMs,
      })
      return
    }
    if (reply.outcome === 'badToken') throw invalidTokenError(target, reply.key)
    hold.markOwnerMissing()
    if (reply.outcome === 'wrongType') throw wrongLockTypeError(target, reply)
    throw new LeaseLostError(target.displayName, hold.loss ?? 'unknown')
  } catch (error) {
    if (error instanceof LeaseLostError || error instanceof WrongTypeError) throw error
    continueWithoutReply(call, hold, { error, sent: delivery.sends > 0 })
  }
}

/**
 * Whether a nested call can succeed only with the engine's reply. It needs the reply to confirm its own
 * `leaseTime` or `minHold`, to make the hold outlive this process, or to get a fencing token if the owner does not have one yet.
 */
function needsReply({ options, target }: LockCall, hold: Hold): boolean {
  if (hold.processBinding !== 'unbound' && !options.mayEndWithProcess) return true
  if (ownTtlOf(options) !== undefined || options.minHoldMs > 0) return true
  return typeOf(target).hasTokens === true && hold.token === 0
}

/**
 * Lets a nested call proceed although the engine did not confirm the new hold count. This is safe because the
 * outer lease holds the lock either way.
 * @throws if the call was interrupted, if it needs the reply for its lease time or fencing token, or if the
 * lock is no longer held
 */
function continueWithoutReply(
  call: LockCall,
  hold: Hold,
  { error, sent }: { readonly error: unknown; readonly sent: boolean },
): void {
  const canContinue = !call.fired && !needsReply(call, hold) && hold.held
  if (canContinue || sent) hold.freezeCount()
  if (call.fired) throw call.reason
  if (!canContinue) throw toUnavailableError(error, call.target.displayName)
}
