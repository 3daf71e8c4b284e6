import { duration, refuseUnknown } from '../options/option-checks.js'

/** Options of `trySet` and `trySetCount`. */
export interface TrySetOptions {
  /** Milliseconds until the count expires. 1…2^53−1. @defaultValue never */
  readonly ttl?: number | undefined
}

const KEYS: ReadonlySet<string> = new Set<keyof TrySetOptions>(['ttl'])

/** The TTL; 0: none. @throws TypeError or RangeError for bad options of the method */
export function ttlOf(method: string, options: TrySetOptions = {}): number {
  refuseUnknown(options, KEYS, `${method} options`)
  return duration(options.ttl, 'ttl', { min: 1, max: Number.MAX_SAFE_INTEGER }) ?? 0
}
