import { InvalidArgumentError } from 'commander'
import type { Holdfast, Lease, PermitLease } from 'holdfast'

/** Which object a command runs under, and how it is taken. Times are seconds. */
export interface LockChoice {
  readonly fair?: true
  readonly read?: true
  readonly write?: true
  readonly fenced?: true
  readonly permits?: number
  readonly minHold?: number
}

/** How long a lock outlives whoever has it, and how long a command gets to end. Times are seconds. */
export interface LeaseChoice {
  readonly lease: number
  readonly grace?: number
}

/** What a command runs under. */
export type AnyHeld = Lease | PermitLease

/** Shorter ones are over before a busy machine has renewed them. */
const SHORTEST_LEASE_S = 2
const GRACE_S = 5
const SECOND = 1_000

/** The settings of the connection, and the grace period, in milliseconds. @throws InvalidArgumentError */
export function leaseTimes({ lease, grace }: LeaseChoice): {
  readonly leaseMs: number
  readonly graceMs: number
} {
  if (lease < SHORTEST_LEASE_S)
    throw new InvalidArgumentError(
      `--lease must be at least ${String(SHORTEST_LEASE_S)} seconds, but is ${String(lease)}`,
    )
  const chosen = grace ?? Math.min(GRACE_S, lease / 4)
  if (chosen >= lease / 2)
    throw new InvalidArgumentError(
      `--grace must be shorter than half of --lease (${String(lease)}), but is ${String(chosen)}`,
    )
  return { leaseMs: lease * SECOND, graceMs: chosen * SECOND }
}

/** Takes the object that was chosen. @throws what `acquire` does */
export function take(
  holdfast: Holdfast,
  name: string,
  {
    choice,
    waitMs,
    signal,
  }: { readonly choice: LockChoice; readonly waitMs: number | undefined; readonly signal: AbortSignal },
): Promise<AnyHeld> {
  const { permits, minHold = 0 } = choice
  const waiting = { waitTime: waitMs, signal }
  if (permits !== undefined) return holdfast.permitSemaphore(name, { permits }).acquire(waiting)
  return lockFor(holdfast, name, choice).acquire({ ...waiting, minHold: minHold * SECOND })
}

/** The lock, or the side of a read/write lock, that the options select. */
export function lockFor(
  holdfast: Holdfast,
  name: string,
  { fair, read, write, fenced }: LockChoice,
): ReturnType<Holdfast['lock']> {
  if (fair === true) return holdfast.fairLock(name)
  if (fenced === true) return holdfast.fencedLock(name)
  if (read === true) return holdfast.readWriteLock(name).read
  return write === true ? holdfast.readWriteLock(name).write : holdfast.lock(name)
}
