/**
 * Places in the queues of fair locks that a rollback brings back. Nobody stands there any more, and on the servers'
 * wire each is kept until its time is over: they hold up those behind them, one after the other.
 */
import type { Span } from './intervals.js'
import { LAG_MS } from './reasons.js'
import type { Look, Rollback, Story } from './story.js'

interface Queue {
  readonly rollback: Rollback
  /** Who stood there in the first look after the rollback. */
  readonly owners: readonly string[]
  readonly looks: readonly Look[]
}

/** A place, and the time in which its owner was done with it, as far as that is known. */
interface Place extends Span {
  readonly lock: string
  readonly owner: string
}

/** Whether a place was there when the servers went on, and its leaving may be among what they had lost. */
export function cameBack(story: Story, { lock, owner, from, to }: Place): boolean {
  return queuesAfter(story, lock).some(
    ({ rollback, owners }) => owners.includes(owner) && to >= rollback.from - LAG_MS && from <= rollback.to,
  )
}

/** While one of those who stood there when the servers went on stands in front. */
export function heldUp(story: Story, lock: string): Span[] {
  return queuesAfter(story, lock).flatMap(({ rollback, owners, looks }) => {
    const inFront = looks.filter(({ queue: [head] }) => head !== undefined && owners.includes(head))
    return inFront.slice(-1).map(({ to }) => ({ from: rollback.to, to }))
  })
}

const known = new WeakMap<Story, Map<string, readonly Queue[]>>()

/** Asked for each owner that was seen, and the same for all of them. */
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
