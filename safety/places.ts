/**
 * Finds fair-lock queue entries that a rollback restored. Their waiters are gone, but each entry stays until it
 * times out, and delays the waiters behind it.
 */
import type { Span } from './intervals.js'
import { LAG_MS } from './reasons.js'
import type { Look, Rollback, Story } from './story.js'

interface Queue {
  readonly rollback: Rollback
  /** The queued owners in the first snapshot after the rollback. */
  readonly owners: readonly string[]
  readonly looks: readonly Look[]
}

/** A queue entry, and the span in which its owner left the queue, as far as the history shows. */
interface Place extends Span {
  readonly lock: string
  readonly owner: string
}

/** Whether the entry was in the queue after a rollback that may have lost its removal. */
export function cameBack(story: Story, { lock, owner, from, to }: Place): boolean {
  return queuesAfter(story, lock).some(
    ({ rollback, owners }) => owners.includes(owner) && to >= rollback.from - LAG_MS && from <= rollback.to,
  )
}

/** Returns the spans in which an entry from before a rollback was at the head of the queue. */
export function heldUp(story: Story, lock: string): Span[] {
  return queuesAfter(story, lock).flatMap(({ rollback, owners, looks }) => {
    const inFront = looks.filter(({ queue: [head] }) => head !== undefined && owners.includes(head))
    return inFront.slice(-1).map(({ to }) => ({ from: rollback.to, to }))
  })
}

const known = new WeakMap<Story, Map<string, readonly Queue[]>>()

/** Returns the queue after each rollback. The result is cached, because it is requested for every owner. */
function queuesAfter(story: Story, lock: string): readonly Queue[] {
  const queues = known.get(story) ?? new Map<string, readonly Queue[]>()
  known.set(story, queues)
  const found = queues.get(lock) ?? findQueues(story, lock)
  queues.set(lock, found)
  return found
}

function findQueues(story: Story, lock: string): readonly Queue[] {
  if (story.thing(lock)?.kind !== 'fair') return []
  const own = story.looks.filter((look) => look.lock === lock)
  return story.rollbacksOf(lock).map((rollback) => {
    const looks = own.filter(({ from }) => from >= rollback.to)
    return { rollback, owners: looks[0]?.queue ?? [], looks }
  })
}
