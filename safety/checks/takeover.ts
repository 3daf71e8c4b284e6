/** Checks that the lease of a killed process does not keep a waiter waiting, on a store that frees such leases. */
import type { Finding } from './findings.ts'
import { believedHeldSpan, type Attempt, type History, type Hold } from '../history/history.ts'
import { intersects, isLongStall, lengthOutside, type Span } from '../history/intervals.ts'

/** The bound that docs/stores/sqlite.md gives. */
const MAX_TAKEOVER_MS = 250

/**
 * Reports a lease that the store still lists when its process has been gone, and another caller has waited for it,
 * for longer than the bound. The write that removes the lease is the waiter's grant, if it is that waiter's turn.
 */
export function checkTakeover(history: History): Finding[] {
  return history.holds.flatMap((hold) => {
    const { lock, call, fields, process } = hold
    const goneAt = history.exits.get(process)?.at
    if (goneAt === undefined || !endsWithProcess(history, hold)) return []
    const snapshot = history.snapshots
      .filter(
        (each) =>
          each.lock === lock &&
          each.from > goneAt &&
          each.holders.some(({ field }) => fields.includes(field)),
      )
      .at(-1)
    if (snapshot === undefined) return []
    // Any worker that is stalled in the middle of a write blocks the others.
    const blockedSpans = [
      ...[...history.clientByProcess.keys()].flatMap((each) => history.stalls(each).filter(isLongStall)),
      ...history.faults.filter(({ from }) => from > goneAt),
    ]
    const waits = [...history.attempts.values()].flatMap((attempt) => {
      const span = { from: Math.max(goneAt, attempt.invokedAt), to: snapshot.from }
      if (attempt.lock !== lock || !waitsOnStore(history, attempt, span)) return []
      return lengthOutside(span, [...blockedSpans, ...history.stalls(attempt.process)])
    })
    const ms = Math.max(0, ...waits)
    if (ms <= MAX_TAKEOVER_MS) return []
    const message = `the lease of call ${call} kept a caller waiting for ${ms.toFixed(0)} ms after its process was gone`
    return [{ check: 'takeover' as const, lock, at: snapshot.from, ms, calls: [call], message }]
  })
}

/** Whether the lease was held when its process was killed, and nothing may have made it outlive that process. */
function endsWithProcess(history: History, hold: Hold): boolean {
  const { attempt, ownership, process, lock, killedAt } = hold
  if (killedAt === undefined || believedHeldSpan(hold).to !== killedAt) return false
  if (!ownership.watched || attempt.parent !== undefined) return false
  return ![...history.attempts.values()].some(
    (other) =>
      other.process === process &&
      other.lock === lock &&
      other.parent !== undefined &&
      other.invokedAt > attempt.invokedAt &&
      (other.leased || other.keeps),
  )
}

/** Whether a call waited throughout `span` for this lock alone, and not behind a holder in its own process. */
function waitsOnStore(history: History, { process, lock, whole, endedAt }: Attempt, span: Span): boolean {
  const waitEndedAt = endedAt ?? history.exits.get(process)?.at ?? history.end
  if (whole !== undefined || span.from >= span.to || waitEndedAt <= span.to) return false
  return !history
    .holdsOf(lock)
    .some((hold) => hold.process === process && intersects(believedHeldSpan(hold), span))
}
