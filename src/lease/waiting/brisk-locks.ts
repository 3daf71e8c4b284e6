/**
 * Remembers the locks on which an instance's last turn was brisk: it had waited behind several processes, and the hold
 * before its own took only a few round trips. On such a lock, [a waiter](./queue-place.ts) expects the same again.
 */

/** The longest time from the wake-up to the grant that counts as brisk, in round trips. */
export const BRISK_ROUND_TRIPS = 5
/** With fewer waiters ahead, hearing every release costs little. */
export const MIN_CROWD = 2
const MAX_NAMES = 100

const namesByInstance = new WeakMap<object, Set<string>>()

export function isBrisk(instance: object, name: string): boolean {
  return namesByInstance.get(instance)?.has(name) === true
}

export function recordTurn(instance: object, name: string, wasBrisk: boolean): void {
  const names = namesByInstance.get(instance)
  if (!wasBrisk) names?.delete(name)
  else if (names === undefined || names.size >= MAX_NAMES) namesByInstance.set(instance, new Set([name]))
  else names.add(name)
}
