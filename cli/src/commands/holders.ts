/** Reads the holders of the chosen object. For locks, this needs no scan and no ACL rules beyond the object's. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holder, Holdfast } from 'holdfast'
import { lockNamed } from '../find-lock.js'
import { who } from '../output/locks.js'
import { countEnclosing } from '../running/nesting.js'
import { lockFor, type LockChoice } from './lock-options.js'

/** A scan of a large Redis takes long, and the caller has already stopped waiting for the lock. */
const MAX_SCAN_MS = 3_000
const MAX_NAMED = 3

/** Names the holders of a busy object. Returns undefined if they are unknown or the read fails. */
export async function describeHolders(
  holdfast: Holdfast,
  name: string,
  choice: LockChoice,
): Promise<string | undefined> {
  if (choice.permits !== undefined) return describeProcesses(await permitHolders(holdfast, name))
  const sides = sidesOf(holdfast, name, choice)
  const holders = await Promise.all(sides.map((side) => side.holder().catch(() => undefined)))
  const holder = holders.find((one) => one !== undefined)
  return holder && who(holder)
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
function describeProcesses(permits: readonly Holder[]): string | undefined {
  const known = permits.filter(({ process }) => process !== undefined).map(who)
  const named = [...new Set(known)].sort().slice(0, MAX_NAMED)
  if (named.length === 0) return undefined
  const isComplete = permits.every((permit) => named.includes(who(permit)))
  return named.join('; ') + (isComplete ? '' : ' and others')
}

/** Whether a busy object stays busy until an enclosing command ends. */
export async function isHeldByParent(holdfast: Holdfast, name: string, choice: LockChoice): Promise<boolean> {
  if (choice.permits === undefined) {
    const sides = sidesOf(holdfast, name, choice)
    const counts = await Promise.all(sides.map((side) => countEnclosing((owner) => side.isHeldBy(owner))))
    return counts.some((count) => count > 0)
  }
  const semaphore = holdfast.permitSemaphore(name)
  const enclosing = await countEnclosing(async (id) => (await semaphore.remainingTime(id)) > 0)
  // Any other holder will return a permit.
  return enclosing > 0 && enclosing === (await semaphore.acquired().catch(() => undefined))
}

/** Either side of a read/write lock can block the other. */
function sidesOf(
  holdfast: Holdfast,
  name: string,
  choice: LockChoice,
): readonly ReturnType<typeof lockFor>[] {
  if (choice.read !== true && choice.write !== true) return [lockFor(holdfast, name, choice)]
  const { write, read } = holdfast.readWriteLock(name)
  return [write, read]
}
