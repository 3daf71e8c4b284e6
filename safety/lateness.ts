/**
 * Checks expired leases: whether a fault explains the expiry, and whether the holder was notified before
 * another caller could be granted the lock.
 */
import { theftsOf } from './excuses.js'
import type { Finding } from './findings.js'
import { isLong, lengthInside } from './intervals.js'
import type { Hold, Story } from './story.js'

/**
 * The timing of one expiry signal, relative to the earliest possible grant to another caller. Negative values
 * are in time.
 */
export interface Lateness {
  readonly hold: Hold
  readonly at: number
  /** The measured delay. */
  readonly ms: number
  /** The delay excluding stalls of the holder's process. */
  readonly runningMs: number
}

/**
 * Returns the drift allowance that a holder subtracts from a TTL. The server frees the lock at least this long
 * after the local deadline.
 */
function allowance(ttlMs: number): number {
  return Math.min(ttlMs * 0.01 + 2, ttlMs / 2)
}

export function latenesses(story: Story): Lateness[] {
  return story.holds.flatMap((hold) => {
    if (hold.lost?.reason !== 'expired') return []
    const { at } = hold.lost
    const earliestGrant = hold.tenure.until + Math.min(...hold.tenure.ttls.map(allowance))
    const ms = at - earliestGrant
    const stalledMs = lengthInside({ from: hold.tenure.until, to: at }, story.stalls(hold.process))
    return [{ hold, at, ms, runningMs: ms - stalledMs }]
  })
}

/** The longest stall that a worker's stall detector can miss. */
const UNSEEN_MS = 8

export function checkLateness(story: Story): Finding[] {
  return latenesses(story)
    .filter(({ runningMs }) => runningMs > UNSEEN_MS)
    .map(({ hold, at, runningMs }) => ({
      check: 'lateness',
      lock: hold.lock,
      at,
      ms: runningMs,
      calls: [hold.call],
      what: `call ${hold.call} was notified of its loss ${runningMs.toFixed(3)} ms too late, not counting stalls`,
    }))
}

/** Connections and renewals recover within this time after a fault. */
const AFTERMATH_MS = 1_000

/** Reports leases that expired under the watchdog although nothing kept their renewals from the server. */
export function checkKept(story: Story): Finding[] {
  return story.holds.flatMap((hold) => {
    const { lost, tenure, process, lock, call } = hold
    if (lost?.reason !== 'expired' || !tenure.watched) return []
    const from = lost.at - Math.max(...tenure.ttls) - AFTERMATH_MS
    const stalls = [...story.stalls(process), ...story.stalls('world')].filter(isLong)
    const troubles = [...story.outages(process), ...stalls, ...theftsOf(story, hold)]
    if (troubles.some((span) => span.to >= from && span.from <= lost.at)) return []
    const what = `the lease of call ${call} expired although no fault was active`
    return [{ check: 'kept' as const, lock, at: lost.at, what, calls: [call] }]
  })
}
