import { ClosedError, LeaseLostError } from '../../errors.ts'
import type { HeldLease } from '../hold/lease.ts'
import type { LockRuntime } from '../waiting/lock-runtime.ts'

/**
 * Applies `minHold` to a new lease. If the lease ends meanwhile, no caller gets it, so it is released.
 * @throws ClosedError or LeaseLostError in that case
 */
export async function applyMinHold(
  runtime: LockRuntime,
  lease: Pick<HeldLease, 'keepFor' | 'live' | 'lock' | 'lossReason' | 'release'>,
  minHoldMs: number,
): Promise<void> {
  // Otherwise `close()` could return, and the process exit, before that release.
  runtime.beginRelease()
  try {
    await lease.keepFor(minHoldMs)
    if (lease.live) return
    const reason = lease.lossReason ?? 'unknown'
    await lease.release()
    throw reason === 'closed' ? new ClosedError(lease.lock) : new LeaseLostError(lease.lock, reason)
  } finally {
    runtime.endRelease()
  }
}
