import type { SqlDriver } from './port.js'

const MAX_LIFETIME_MS = 60_000
const MIN_LIFETIME_MS = 1_000

/** The pause before the next attempt to replace an expired connection, which stays in use meanwhile. */
export const REPLACE_RETRY_MS = 5_000

/**
 * How long a new connection is used before it is replaced. After a failover, only a new connection follows the address
 * to the new primary, and the old primary may still accept writes.
 */
export function lifetimeOf({ poolLifetimeMs }: SqlDriver): number {
  return Math.max(MIN_LIFETIME_MS, Math.min(MAX_LIFETIME_MS, poolLifetimeMs?.() ?? Infinity))
}
