/** Detects a deadlock in which a nested `holdfast` waits for a lock that an enclosing `holdfast` holds. */
import { quoted } from '../output/text.js'

/** The owners of the enclosing locks. They are unique, so a lock of the same name on another server never matches. */
const ENCLOSING_OWNERS = (process.env['HOLDFAST_OWNERS'] ?? '').split(' ').filter((owner) => owner !== '')

/** Whether this process was started, directly or indirectly, by another `holdfast run` or `elect`. */
export function isNested(): boolean {
  return ENCLOSING_OWNERS.length > 0
}

/** Returns the command's `HOLDFAST_OWNERS`: the owners of the enclosing locks, followed by `owners`. */
export function ownersWith(owners: readonly string[]): string {
  return [...ENCLOSING_OWNERS, ...owners].join(' ')
}

/**
 * Counts the enclosing owners for which `holds` resolves to true. A rejection, caused by an outage or a
 * malformed permit id, is treated as false.
 */
export async function countEnclosing(holds: (owner: string) => Promise<boolean>): Promise<number> {
  const answers = await Promise.all(ENCLOSING_OWNERS.map((owner) => holds(owner).catch(() => false)))
  return answers.filter(Boolean).length
}

/** The error message for a nested `holdfast` that would deadlock with an enclosing one. */
export function nestedMessage(name: string): string {
  return `${quoted(name)} is held by the holdfast that started this command, and locks are not re-entrant across processes. Remove the inner holdfast, or use another name`
}
