/** Reads the holders of the chosen object. For locks, this needs no scan and no ACL rules beyond the object's. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holder, Holdfast } from 'holdfast'
import { lockNamed } from '../find-lock.js'
import { describeProcess } from '../output/locks.js'
import { countEnclosing } from '../running/nesting.js'
import { selectLock, type LockKindOptions } from './lock-options.js'

/** A scan of a large Redis takes long, and the caller has already stopped waiting for the lock. */
const MAX_SCAN_MS = 3_000
const MAX_LISTED_HOLDERS = 3

/** Names the holders of a busy object. Returns undefined if they are unknown or the read fails. */
export async function describeHolders(
  holdfast: Holdfast,
  name: string,
  kind: LockKindOptions,
): Promise<string | undefined> {
  if (kind.permits !== undefined) return describePermitHolders(await permitHolders(holdfast, name))
  const locks = blockingLocks(holdfast, name, kind)
  const holders = await Promise.all(locks.map((lock) => lock.holder().catch(() => undefined)))
  const holder = holders.find((one) => one !== undefined)
  return holder && describeProcess(holder)
}

/** A permit's id does not identify its process, so the presence records of all processes have to be searched. */
async function permitHolders(holdfast: Holdfast, name: string): Promise<readonly Holder[]> {
  const lock = await Promise.race([
    lockNamed(holdfast, name).catch(() => undefined),
    sleep(MAX_SCAN_MS, undefined, { ref: false }),
  ])
  return lock?.holders ?? []
}

/** Names the first known processes, once each. */
function describePermitHolders(permits: readonly Holder[]): string | undefined {
  const known = permits.filter(({ process }) => process !== undefined).map(describeProcess)
  const named = [...new Set(known)].sort().slice(0, MAX_LISTED_HOLDERS)
  if (named.length === 0) return undefined
  const isComplete = permits.every((permit) => named.includes(describeProcess(permit)))
  return named.join('; ') + (isComplete ? '' : ' and others')
}

/** Whether a busy object stays busy until an enclosing command ends. */
export async function isHeldByParent(
  holdfast: Holdfast,
  name: string,
  kind: LockKindOptions,
): Promise<boolean> {
  if (kind.permits === undefined) {
    const locks = blockingLocks(holdfast, name, kind)
    const counts = await Promise.all(locks.map((lock) => countEnclosing((owner) => lock.isHeldBy(owner))))
    return counts.some((count) => count > 0)
  }
  const semaphore = holdfast.permitSemaphore(name)
  const enclosing = await countEnclosing(async (id) => (await semaphore.remainingTime(id)) > 0)
  // Any other holder will return a permit.
  return enclosing > 0 && enclosing === (await semaphore.acquired().catch(() => undefined))
}

/** Either side of a read/write lock can block the other. */
function blockingLocks(
  holdfast: Holdfast,
  name: string,
  kind: LockKindOptions,
): readonly ReturnType<typeof selectLock>[] {
  if (kind.read !== true && kind.write !== true) return [selectLock(holdfast, name, kind)]
  const { write, read } = holdfast.readWriteLock(name)
  return [write, read]
}
