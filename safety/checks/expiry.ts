/**
 * Checks expired leases: whether a fault explains the expiry, and whether the holder was notified before
 * another caller could be granted the lock.
 */
import { removalsOf } from './excuses.ts'
import type { Finding } from './findings.ts'
import { isLongStall, lengthInside } from '../history/intervals.ts'
import type { Hold, History } from '../history/history.ts'

/**
 * Records how late a holder was notified that its lease had expired. The delay is measured from the earliest
 * moment at which another caller could acquire the lock. A negative delay means that the holder was notified
 * in time.
 */
export interface LossSignalDelay {
  readonly hold: Hold
  readonly at: number
  /** The delay of the notification in ms, including any time for which the holder's process was paused. */
  readonly ms: number
  /** The delay of the notification in ms, excluding any time for which the holder's process was paused. */
  readonly runningMs: number
}

/**
 * Returns the margin for clock drift that a holder subtracts from a TTL to get its local deadline. The server
 * keeps the lock for at least this margin after that deadline.
 */
function driftAllowanceMs(ttlMs: number): number {
  return Math.min(ttlMs * 0.01 + 2, ttlMs / 2)
}

export function measureLateness(history: History): LossSignalDelay[] {
  return history.holds.flatMap((hold) => {
    if (hold.lost?.reason !== 'expired') return []
    const { at } = hold.lost
    const earliestNextGrantAt = hold.ownership.until + Math.min(...hold.ownership.ttls.map(driftAllowanceMs))
    const delayMs = at - earliestNextGrantAt
    const stalledMs = lengthInside({ from: hold.ownership.until, to: at }, history.stalls(hold.process))
    return [{ hold, at, ms: delayMs, runningMs: delayMs - stalledMs }]
  })
}

/** The longest event loop stall that a worker process might not detect and record. */
const UNDETECTED_STALL_MS = 8

export function checkLossSignalTiming(history: History): Finding[] {
  return measureLateness(history)
    .filter(({ runningMs }) => runningMs > UNDETECTED_STALL_MS)
    .map(({ hold, at, runningMs }) => ({
      check: 'lateness',
      lock: hold.lock,
      at,
      ms: runningMs,
      calls: [hold.call],
      message: `call ${hold.call} was notified of its loss ${runningMs.toFixed(3)} ms too late, not counting stalls`,
    }))
}

/** Connections and renewals recover within this time after a fault. */
const RECOVERY_MS = 1_000

/**
 * Reports leases that expired although the watchdog was renewing them and no fault or stall blocked the
 * renewals.
 */
export function checkWatchdogExpiry(history: History): Finding[] {
  return history.holds.flatMap((hold) => {
    const { lost, ownership, process, lock, call } = hold
    if (lost?.reason !== 'expired' || !ownership.watched) return []
    const lookbackStart = lost.at - Math.max(...ownership.ttls) - RECOVERY_MS
    const stalls = [...history.stalls(process), ...history.stalls('world')].filter(isLongStall)
    const disruptions = [...history.outages(process), ...stalls, ...removalsOf(history, hold)]
    if (disruptions.some((span) => span.to >= lookbackStart && span.from <= lost.at)) return []
    const message = `the lease of call ${call} expired although no fault was active`
    return [{ check: 'kept' as const, lock, at: lost.at, message, calls: [call] }]
  })
}
