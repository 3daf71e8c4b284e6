/** Detects a `holdfast` that would wait for a lock held by an enclosing `holdfast`, which in turn waits for it. */
import type { LockInUse } from 'holdfast'
import { quoted } from '../output/text.js'

/** The owners of the enclosing locks. They are unique, so a lock of the same name on another server never matches. */
const ENCLOSING = (process.env['HOLDFAST_OWNERS'] ?? '').split(' ').filter((owner) => owner !== '')

/** Whether this process runs under another `holdfast`. */
export function isNested(): boolean {
  return ENCLOSING.length > 0
}

/** The value of `HOLDFAST_OWNERS` for a command that runs under these owners. */
export function ownersWith(owners: readonly string[]): string {
  return [...ENCLOSING, ...owners].join(' ')
}

/** Whether a busy lock stays busy until an enclosing command ends. A shared request needs only one holder to leave. */
export function isHeldByParent(
  lock: LockInUse | undefined,
  { shared }: { readonly shared: boolean },
): boolean {
  const enclosing = lock?.holders.map(({ owner }) => ENCLOSING.includes(owner)) ?? []
  return enclosing.includes(true) && !(shared && enclosing.includes(false))
}

/** Explains why a nested command gives up. */
export function nestedMessage(name: string): string {
  return `${quoted(name)} is held by the holdfast that started this command, and locks are not re-entrant across processes. Remove the inner holdfast, or use another name`
}
