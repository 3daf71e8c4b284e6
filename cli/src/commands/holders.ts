/**
 * Finds out who holds a busy lock or semaphore. Looking up a lock's holder needs no key scan and no extra ACL
 * permissions.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holder, Holdfast } from 'holdfast'
import { lockNamed } from '../find-lock.ts'
import { describeProcess } from '../output/locks.ts'
import { quoted } from '../output/text.ts'
import { selectLock, type LockKindOptions } from './lock-options.ts'

/**
 * The time limit for finding permit holders. Scanning a large Redis is slow, and the result is only used in a
 * message.
 */
const MAX_SCAN_MS = 3_000
const MAX_LISTED_HOLDERS = 3

/**
 * Describes the holders of a busy lock or semaphore, for use in a message. Returns undefined if the holders
 * are unknown or cannot be read.
 */
export async function describeHolders(
  holdfast: Holdfast,
  name: string,
  kind: LockKindOptions,
): Promise<string | undefined> {
  if (kind.permits !== undefined) return describePermitHolders(await findPermitHolders(holdfast, name))
  const locks = blockingLocks(holdfast, name, kind)
  const holders = await Promise.all(locks.map((lock) => lock.holder().catch(() => undefined)))
  const holder = holders.find((candidate) => candidate !== undefined)
  return holder && describeProcess(holder)
}

/**
 * Returns the holders of a semaphore's permits. This scans the presence records of all processes, because a
 * permit's id does not identify its process.
 */
async function findPermitHolders(holdfast: Holdfast, name: string): Promise<readonly Holder[]> {
  const lock = await Promise.race([
    lockNamed(holdfast, name).catch(() => undefined),
    sleep(MAX_SCAN_MS, undefined, { ref: false }),
  ])
  return lock?.holders ?? []
}

/** Lists up to `MAX_LISTED_HOLDERS` distinct processes that hold permits. Returns undefined if none is known. */
function describePermitHolders(permitHolders: readonly Holder[]): string | undefined {
  const knownProcesses = permitHolders.filter(({ process }) => process !== undefined).map(describeProcess)
  const listedProcesses = [...new Set(knownProcesses)].sort().slice(0, MAX_LISTED_HOLDERS)
  if (listedProcesses.length === 0) return undefined
  const areAllHoldersListed = permitHolders.every((permit) =>
    listedProcesses.includes(describeProcess(permit)),
  )
  return listedProcesses.join('; ') + (areAllHoldersListed ? '' : ' and others')
}

/**
 * Returns whether one of `owners` holds the lock. For a semaphore, returns whether they hold all of the acquired
 * permits. An error, for example during a server outage, counts as not held.
 */
export async function isHeldByOwners(
  holdfast: Holdfast,
  name: string,
  { kind, owners }: { readonly kind: LockKindOptions; readonly owners: readonly string[] },
): Promise<boolean> {
  const countOwners = async (holds: (owner: string) => Promise<boolean>): Promise<number> =>
    (await Promise.all(owners.map((owner) => holds(owner).catch(() => false)))).filter(Boolean).length
  if (kind.permits === undefined) {
    const locks = blockingLocks(holdfast, name, kind)
    const holderCounts = await Promise.all(locks.map((lock) => countOwners((owner) => lock.isHeldBy(owner))))
    return holderCounts.some((count) => count > 0)
  }
  const semaphore = holdfast.permitSemaphore(name)
  const permitCount = await countOwners(async (id) => (await semaphore.remainingTime(id)) > 0)
  // Waiting deadlocks only if parent processes hold every acquired permit. Any other holder will eventually
  // release its permit.
  return permitCount > 0 && permitCount === (await semaphore.acquired().catch(() => undefined))
}

/** Says which flags to use if a plain run meets a read/write lock, or the reverse. */
export async function adviseOnLockKind(
  holdfast: Holdfast,
  name: string,
  { read, write }: LockKindOptions,
): Promise<string | undefined> {
  const wantsReadWrite = read ?? write ?? false
  const otherLocks = blockingLocks(holdfast, name, wantsReadWrite ? {} : { write: true })
  const areLocked = await Promise.all(otherLocks.map((lock) => lock.isLocked().catch(() => false)))
  if (!areLocked.includes(true)) return undefined
  return wantsReadWrite
    ? `${quoted(name)} is held as a plain lock. Leave out -s and -x, or use them in every run with this name`
    : `${quoted(name)} is held as a read/write lock. Use -x for an exclusive run, or choose another name`
}

/**
 * Returns the locks whose holders can block the lock that `kind` selects. For a read/write lock, returns both
 * the read lock and the write lock.
 */
function blockingLocks(
  holdfast: Holdfast,
  name: string,
  kind: LockKindOptions,
): readonly ReturnType<typeof selectLock>[] {
  if (kind.read !== true && kind.write !== true) return [selectLock(holdfast, name, kind)]
  const { write, read } = holdfast.readWriteLock(name)
  return [write, read]
}
