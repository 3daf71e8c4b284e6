/** Losses by time: whether they had to be, and how long before, or after, somebody else could be granted the lock a holder was told of its loss. */
import { theftsOf } from './excuses.js'
import type { Finding } from './findings.js'
import { isLong, lengthInside } from './intervals.js'
import type { Hold, Story } from './story.js'

/** One loss by time. Negative is good. */
export interface Lateness {
  readonly hold: Hold
  readonly at: number
  /** As it was. */
  readonly ms: number
  /** Without the time in which the process could not run. */
  readonly runningMs: number
}

/** What the holder takes off a TTL for drift: the server cannot free the lock earlier than so much after the deadline. */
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

/** A process may stand still for so long without its beat telling. */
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
      what: `call ${hold.call} was told of its loss ${runningMs.toFixed(3)} ms too late, and its process was not blocked`,
    }))
}

/** Links are there again, and renewals through, so long after a fault is over. */
const AFTERMATH_MS = 1_000

/** A lease that the watchdog alone keeps alive ends by time only if renewals could not get through. */
export function checkKept(story: Story): Finding[] {
  return story.holds.flatMap((hold) => {
    const { lost, tenure, process, lock, call } = hold
    if (lost?.reason !== 'expired' || !tenure.watched) return []
    const from = lost.at - Math.max(...tenure.ttls) - AFTERMATH_MS
    const stalls = [...story.stalls(process), ...story.stalls('world')].filter(isLong)
    const troubles = [...story.outages(process), ...stalls, ...theftsOf(story, hold)]
    if (troubles.some((span) => span.to >= from && span.from <= lost.at)) return []
    const what = `call ${call} lost its lease by time although nothing was broken`
    return [{ check: 'kept' as const, lock, at: lost.at, what, calls: [call] }]
  })
}
