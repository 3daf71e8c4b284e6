import { attempt } from '../../lease/acquire/attempt.ts'
import { Busy, type LockCall } from '../../lease/waiting/lock-call.ts'
import type { HeldLease } from '../../lease/hold/lease.ts'
import type { Target } from '../../lease/targets/target.ts'
import type { LockRuntime } from '../../lease/waiting/lock-runtime.ts'
import { attemptOnce } from '../../lease/acquire/wait.ts'
import { warnIfTotalDiffers, type StoredTotal } from '../permit-counter.ts'
import {
  getPermitQueue,
  waitForPermits,
  type PermitAttemptResult,
} from '../../lease/waiting/permits/wait-for-permits.ts'

/**
 * Acquires leased permits. If `waitTime` is 0 it makes one attempt; otherwise it waits in this process's
 * queue for the semaphore.
 * @throws the same errors as `PermitSemaphore.acquire`
 */
export function takePermits(runtime: LockRuntime, call: LockCall): Promise<HeldLease | Busy> {
  if (call.options.waitTimeMs === 0) return attemptOnce(runtime, call, { attempt: tryAcquirePermits })
  const queue = getPermitQueue(runtime, 'permits', call.target)
  return waitForPermits<HeldLease>({
    runtime,
    queue,
    call,
    attempt: () =>
      attempt(runtime, call).then((result) => toQueueResult(call, checkTotal(runtime, call, result))),
  }).then((lease) => lease ?? new Busy(undefined, undefined, queue.isReservedAgainst(call)))
}

type AttemptResult = HeldLease | Busy | 'retry'

function toQueueResult({ permitCount }: LockCall, result: AttemptResult): PermitAttemptResult<HeldLease> {
  const grant = result instanceof Busy ? undefined : result
  return {
    grant,
    isReserved: result instanceof Busy && result.isReserved,
    releasable: typeof grant === 'object' ? grant.hold : undefined,
    free: permitCount?.free ?? 0,
    total: permitCount?.total,
    nextExpiryMs: permitCount?.nextExpiryMs,
  }
}

async function tryAcquirePermits(runtime: LockRuntime, call: LockCall): Promise<AttemptResult> {
  return checkTotal(runtime, call, await attempt(runtime, call))
}

/** Compares the stored total with the `permits` option and with the request, and returns `result`. */
function checkTotal(runtime: LockRuntime, call: LockCall, result: AttemptResult): AttemptResult {
  const { permits, permitCount, target } = call
  if (permitCount?.total === undefined) return result
  const total = { totalPermits: permitCount.total, overriddenBy: permitCount.overriddenBy }
  warnIfTotalDiffers(runtime, { displayName: target.displayName, configuredPermits: target.total }, total)
  if (result instanceof Busy) rejectIfAboveTotal(target, permits, total)
  return result
}

/**
 * Throws if a call requests more permits than the semaphore's stored total, because it would wait forever. It
 * does not throw in two cases:
 * - The `permits` option is not set.
 * - The request does not exceed the `permits` option, and the total is lower only for now: the semaphore is paused (its
 *   total is 0 or less), or another caller's option has lowered it.
 */
function rejectIfAboveTotal(
  target: Target,
  permits: number,
  { totalPermits, overriddenBy }: StoredTotal,
): void {
  const { total: configuredPermits } = target
  if (
    configuredPermits === undefined ||
    permits <= totalPermits ||
    (permits <= configuredPermits && (totalPermits < 1 || overriddenBy === 'option'))
  )
    return
  const advice =
    permits > configuredPermits
      ? ''
      : `; the permits option (${String(configuredPermits)}) does not change a total that was set by other means: call resetTotal() to apply the option`
  throw new RangeError(
    `permits must not be more than semaphore '${target.displayName}' has in all (${String(totalPermits)}), but is ${String(permits)}${advice}`,
  )
}
