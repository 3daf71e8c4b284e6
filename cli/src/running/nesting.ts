/** Detects a deadlock in which a nested `holdfast` waits for a lock that an enclosing `holdfast` holds. */
import { quoted } from '../output/text.js'

/**
 * The owner ids of the locks that parent `holdfast` processes hold. Owner ids are globally unique, so they
 * never match a lock with the same name on another server.
 */
const ENCLOSING_OWNERS = (process.env['HOLDFAST_OWNERS'] ?? '').split(' ').filter((owner) => owner !== '')

/** Whether this process was started, directly or indirectly, by another `holdfast run` or `elect`. */
export function isNested(): boolean {
  return ENCLOSING_OWNERS.length > 0
}

/**
 * Returns the value of `HOLDFAST_OWNERS` for the wrapped command. The value lists the owner ids of parent
 * `holdfast` processes, followed by `owners`.
 */
export function ownersWith(owners: readonly string[]): string {
  return [...ENCLOSING_OWNERS, ...owners].join(' ')
}

/**
 * Counts the parent `holdfast` processes' owner ids for which `isHeldBy` resolves to true. A rejection, for
 * example during a server outage, counts as false.
 */
export async function countEnclosing(isHeldBy: (owner: string) => Promise<boolean>): Promise<number> {
  const isHeldByOwner = await Promise.all(ENCLOSING_OWNERS.map((owner) => isHeldBy(owner).catch(() => false)))
  return isHeldByOwner.filter(Boolean).length
}

/** The error message for a nested `holdfast` that would deadlock with an enclosing one. */
export function nestedMessage(name: string): string {
  return `${quoted(name)} is held by the holdfast that started this command, and locks are not re-entrant across processes. Remove the inner holdfast, or use another name`
}
