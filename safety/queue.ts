/** Checks the grant order of fair locks against the queues in the server snapshots. */
import type { Finding } from './findings.js'
import { MESSAGES_LOST } from './hand-overs.js'
import { joined, meets } from './intervals.js'
import type { Hold, Look, Story } from './story.js'

/** The time after a failover in which clients reconnect and their queue entries may expire. */
const AFTERMATH_MS = 3_000
/** A waiter that cannot reach the server for this long may lose its queue entry. */
const SILENT_MS = 1_000
/** The time after such a silence in which another caller may still remove the expired entry. */
const SOON_MS = 1_000

/** The last snapshot that showed `first` ahead of `second` in the queue. */
interface Place {
  readonly first: string
  readonly second: string
  readonly look: Look
}

/**
 * Checks that a waiter ahead in the queue is granted first. A waiter that a fault kept silent is exempt,
 * because its entry may have expired and it then rejoins at the end.
 */
export function checkOrder(story: Story): Finding[] {
  return story.terms.locks
    .filter(({ kind }) => kind === 'fair')
    .flatMap(({ name }) => {
      const holds = outermost(story.of(name))
      const byOwner = new Map(holds.map((hold) => [hold.owner, hold]))
      const looks = story.looks.filter(({ lock }) => lock === name)
      const inside = placesOf(looks).flatMap(({ first, second, look }) =>
        overtaking(story, { first: byOwner.get(first), second: byOwner.get(second), look }),
      )
      return [...inside, ...newcomers(story, holds, looks)]
    })
}

/** Returns the holds that are not nested in another. */
function outermost(holds: readonly Hold[]): Hold[] {
  return holds.filter(({ attempt }) => attempt.parent === undefined)
}

function placesOf(looks: readonly Look[]): Place[] {
  const places = new Map<string, Place>()
  for (const look of looks) {
    look.queue.forEach((first, i) => {
      for (const second of look.queue.slice(i + 1)) {
        places.set(`${first} ${second}`, { first, second, look })
        places.delete(`${second} ${first}`)
      }
    })
  }
  return [...places.values()]
}

/** Reports calls that began after a waiter was seen in the queue, but were granted before it. */
function newcomers(story: Story, holds: readonly Hold[], looks: readonly Look[]): Finding[] {
  const firstSeen = new Map<string, Look>()
  for (const look of looks)
    for (const owner of look.queue) if (!firstSeen.has(owner)) firstSeen.set(owner, look)
  return holds.flatMap((first) => {
    const look = firstSeen.get(first.owner)
    if (look === undefined) return []
    const second = holds.find(
      ({ attempt, grantedAt }) => attempt.invokedAt > look.to && grantedAt < first.grantedAt,
    )
    return overtaking(story, { first, second, look })
  })
}

interface Pair {
  readonly first: Hold | undefined
  readonly second: Hold | undefined
  readonly look: Look
}

function overtaking(story: Story, { first, second, look }: Pair): Finding[] {
  if (first === undefined || second === undefined || first.grantedAt <= second.grantedAt) return []
  const rollbacks = story.rollbacksOf(first.lock)
  const moves = story.faults.filter((fault) => rollbacks.some((rollback) => meets(fault, rollback)))
  const aftermaths = moves.map(({ to }) => ({ from: to, to: to + AFTERMATH_MS }))
  // Lost notifications are not an excuse, because a waiter polls often enough to keep its entry.
  const silences = story
    .troubles(first.process)
    .filter((span) => !('fault' in span && span.fault === MESSAGES_LOST))
  // A busy machine stalls repeatedly, so merge the spans to get the real length of each silence.
  const own = joined(silences).map(({ from, to }) => ({
    from,
    to: to - from < SILENT_MS ? to : to + SOON_MS,
  }))
  const troubles = [...own, ...aftermaths]
  if (troubles.some(({ from, to }) => from <= first.grantedAt && to >= look.from)) return []
  const what = `call ${second.call} was granted before ${first.call}, which was ahead of it in the queue`
  return [{ check: 'order', lock: first.lock, at: second.grantedAt, what, calls: [first.call, second.call] }]
}
