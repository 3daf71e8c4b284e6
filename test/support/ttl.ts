/** Interprets TTLs on a real server, whose clock keeps running while the test process is paused. */
import { expect } from 'vitest'

/** Redis truncates its time to milliseconds and caches it briefly. */
const CLOCK_TOLERANCE_MS = 2
/** Tests use TTLs that are multiples of the last step. After a pause several of those fit, so rounder ones come first. */
const TTL_STEPS_MS = [5_000, 500]

/** Server time before and after an action, in epoch milliseconds. */
export interface Span {
  readonly start: number
  readonly end: number
}

/** Returns the TTL that an action set: a round value if one fits the span, otherwise the measured value. */
export function ttlSetDuring({ start, end }: Span, expiresAt: number): number {
  const longest = expiresAt - start
  const candidates = TTL_STEPS_MS.map(
    (step) => Math.ceil((expiresAt - end - CLOCK_TOLERANCE_MS) / step) * step,
  )
  return candidates.find((ttl) => ttl <= longest + CLOCK_TOLERANCE_MS) ?? longest
}

/** Matches `ms` less at most the time that has passed since `sinceMs`, which is in epoch milliseconds. */
export function remainderOf(ms: number, sinceMs: number): unknown {
  return expect.toSatisfy((value: unknown) => {
    const elapsedMs = ms - Number(value)
    return elapsedMs >= 0 && elapsedMs <= Date.now() - sinceMs + CLOCK_TOLERANCE_MS
  }, `${ms} less the elapsed time`)
}
