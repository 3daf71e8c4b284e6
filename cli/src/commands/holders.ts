/** Reads the holders of the chosen object. Unlike `findLock`, this needs no scan and no ACL rules beyond the object's. */
import type { Holder, Holdfast } from 'holdfast'
import { countEnclosing } from '../running/nesting.js'
import { lockFor, type LockChoice } from './lock-options.js'

/** One holder, or undefined if the lock is free or the read fails. The holders of permits cannot be found by name. */
export async function holderOf(
  holdfast: Holdfast,
  name: string,
  choice: LockChoice,
): Promise<Holder | undefined> {
  if (choice.permits !== undefined) return undefined
  const sides = sidesOf(holdfast, name, choice)
  const holders = await Promise.all(sides.map((side) => side.holder().catch(() => undefined)))
  return holders.find((holder) => holder !== undefined)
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
