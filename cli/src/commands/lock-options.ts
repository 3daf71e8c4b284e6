import { InvalidArgumentError } from 'commander'
import type { Holdfast, Lease, PermitLease } from 'holdfast'

/** The flags that select the kind of lock. `minHold` is in seconds. */
export interface LockKindOptions {
  readonly fair?: true
  readonly read?: true
  readonly write?: true
  readonly fenced?: true
  readonly permits?: number
  readonly minHold?: number
}

/** The values of `--lease` and `--grace`, in seconds. */
export interface LeaseFlags {
  readonly lease: number
  readonly grace?: number
}

/** A lock or semaphore permit that `run` holds. */
export interface Grant {
  readonly lease: Lease | PermitLease
  /** Present with `--min-hold`. Call it at the end: it frees the lock at once unless the command has started. */
  readonly settleMinHold?: (hasStarted: boolean) => Promise<void>
}

/** The minimum for `--lease`. A shorter lease could expire before a busy machine has renewed it. */
const MIN_LEASE_S = 2
const DEFAULT_GRACE_S = 5
const SECOND_MS = 1_000

/** Validates `--lease` and `--grace`, and converts them to milliseconds. @throws InvalidArgumentError */
export function parseLeaseTimes({ lease, grace }: LeaseFlags): {
  readonly leaseMs: number
  readonly graceMs: number
} {
  if (lease < MIN_LEASE_S)
    throw new InvalidArgumentError(
      `--lease must be at least ${String(MIN_LEASE_S)} seconds, but is ${String(lease)}`,
    )
  const graceS = grace ?? Math.min(DEFAULT_GRACE_S, lease / 4)
  if (graceS >= lease / 2)
    throw new InvalidArgumentError(
      `--grace must be shorter than half of --lease (${String(lease)}), but is ${String(graceS)}`,
    )
  return { leaseMs: lease * SECOND_MS, graceMs: graceS * SECOND_MS }
}

/** Acquires the lock or permit that the flags select. @throws the errors of `acquire` */
export async function acquireSelected(
  holdfast: Holdfast,
  name: string,
  {
    kind,
    waitMs,
    signal,
  }: { readonly kind: LockKindOptions; readonly waitMs: number | undefined; readonly signal: AbortSignal },
): Promise<Grant> {
  const { permits, minHold = 0 } = kind
  const waitOptions = { waitTime: waitMs, signal }
  if (permits !== undefined)
    return { lease: await holdfast.permitSemaphore(name, { permits }).acquire(waitOptions) }
  const lock = selectLock(holdfast, name, kind)
  if (minHold === 0) return { lease: await lock.acquire(waitOptions) }
  // Only a failed callback of `using` can cancel a minimum hold.
  const options = { ...waitOptions, minHold: minHold * SECOND_MS, minHoldOnError: false }
  return new Promise((resolve, reject) => {
    const untilEnded = (lease: Lease): Promise<void> =>
      new Promise((keep, cancel) => {
        const settleMinHold = async (hasStarted: boolean): Promise<void> => {
          if (hasStarted) keep()
          else {
            cancel(new Error('The command did not start'))
            await released
          }
        }
        resolve({ lease, settleMinHold })
      })
    const released = lock.using(options, untilEnded).catch(reject)
  })
}

/** Returns the lock that the command-line flags select, such as a fair lock or a read lock. */
export function selectLock(
  holdfast: Holdfast,
  name: string,
  { fair, read, write, fenced }: LockKindOptions,
): ReturnType<Holdfast['lock']> {
  if (fair === true) return holdfast.fairLock(name)
  if (fenced === true) return holdfast.fencedLock(name)
  if (read === true) return holdfast.readWriteLock(name).read
  return write === true ? holdfast.readWriteLock(name).write : holdfast.lock(name)
}
