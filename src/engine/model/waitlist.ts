/**
 * The rule for which process gets a busy exclusive lock next. Each waiting instance has one entry in a waitlist, which
 * is ordered by the start of its oldest caller at the time it joined. Renewals and releases never touch it.
 *
 * 1. A free lock is refused to a request that names a waiter, unless that waiter is first or the waitlist is empty.
 * 2. A refusal gives the waiter an entry. A grant or a leave removes it, and wakes the next waiter if it was first.
 * 3. If a waiter finds the lock free, or the first waiter silent for `silenceMs`, the store wakes the first waiter.
 * 4. If that one makes no attempt within `answerMs`, the next refusal removes the entries ahead of its own and wakes
 *    their waiters. Those that are alive try again, which restores their order.
 *
 *     heard ──3──▶ asked ──4──▶ removed, and the refused waiter is first and heard
 *       ▲────────────┘ an attempt of the first waiter
 *
 * The waitlist is advisory: it can only turn a grant into a refusal, so mutual exclusion never depends on it.
 * [waitlist-place.ts](../../lease/waiting/waitlist-place.ts) follows this rule for the callers of one instance.
 */
import type { Waitlisted, WaitlistedAcquire, WaitlistUpdate } from '../operations.ts'
import type { KeyState, Waitlist } from './state.ts'

/** How long a waitlist lasts after its first waiter was heard or asked. Its TTL therefore tells when that was. */
export const WAITLIST_TTL_MS = 60_000

/** Whether another waiter goes before a request that could otherwise be granted. */
export function isBlockedByWaitlist({ waitlist }: KeyState, { waiter }: Waitlisted): boolean {
  const first = waitlist?.entries[0]?.waiter
  return waiter !== undefined && first !== undefined && first !== waiter
}

/** Returns the update that follows an attempt, if it `joins` and its outcome concerns the waitlist. */
export function updateAfter(
  { name, waiter, joins, waitedMs = 0 }: WaitlistedAcquire,
  outcome: string,
): WaitlistUpdate | undefined {
  if (joins === undefined || waiter === undefined) return undefined
  if (outcome !== 'granted' && outcome !== 'busy' && outcome !== 'reserved') return undefined
  return { op: 'waitlist.update', ...joins, name, waiter, event: outcome, waitedMs }
}

export interface WaitlistChange {
  /** The same object if nothing has changed. */
  readonly waitlist: Waitlist | undefined
  readonly ahead: number
  readonly woken: readonly string[]
}

/** Applies rules 2 to 4 to a waitlist that has not expired. */
export function updateWaitlist(
  waitlist: Waitlist | undefined,
  update: WaitlistUpdate,
  nowMs: number,
): WaitlistChange {
  const { waiter, event, waitedMs, silenceMs, answerMs } = update
  const heard = { isAsked: false, endMs: nowMs + WAITLIST_TTL_MS }
  if (event === 'granted' || event === 'left') {
    const entries = waitlist?.entries.filter((entry) => entry.waiter !== waiter) ?? []
    const wasFirst = waitlist?.entries[0]?.waiter === waiter
    const [next] = entries
    if (waitlist === undefined || next === undefined) return { waitlist: undefined, ahead: 0, woken: [] }
    // A leave restarts no time, or frozen waiters that wake up only to leave could keep the lock free in turns.
    const rest = { ...waitlist, ...(wasFirst && event === 'granted' && heard), entries }
    return { waitlist: rest, ahead: 0, woken: wasFirst ? [next.waiter] : [] }
  }

  const joined = withEntry(waitlist ?? { ...heard, entries: [] }, waiter, nowMs - waitedMs)
  const { entries, isAsked, endMs } = joined
  const ahead = entries.findIndex((entry) => entry.waiter === waiter)
  // The time is negative if the server's clock was set back, and must then run out too.
  const quietMs = Math.abs(heard.endMs - endMs)
  const isSilent = quietMs >= silenceMs
  const firstOf = (count: number): string[] => entries.slice(0, count).map((entry) => entry.waiter)
  if (ahead === 0 ? isAsked || isSilent || joined !== waitlist : isAsked && quietMs >= answerMs)
    return { waitlist: { ...heard, entries: entries.slice(ahead) }, ahead: 0, woken: firstOf(ahead) }
  if (ahead > 0 && !isAsked && (event === 'reserved' || isSilent))
    return { waitlist: { ...heard, entries, isAsked: true }, ahead, woken: firstOf(1) }
  return { waitlist: joined, ahead, woken: [] }
}

/** A waiter keeps its time. Otherwise two that began together could pass each other, as their delays vary. */
function withEntry(waitlist: Waitlist, waiter: string, sinceMs: number): Waitlist {
  if (waitlist.entries.some((entry) => entry.waiter === waiter)) return waitlist
  return {
    ...waitlist,
    entries: [...waitlist.entries, { waiter, sinceMs }].sort((a, b) => a.sinceMs - b.sinceMs),
  }
}
