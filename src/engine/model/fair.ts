/**
 * The fair lock as a pure state machine: the re-entrant lock, and beside it the queue of those who wait for it, as
 * Redisson keeps it. Deadlines are wall-clock time; each one counts from that of the owner before it:
 *
 *     first: when the holder's TTL ends + its own wait        others: deadline of the one before + their own wait
 *
 * Only the head is ever found dead, when its deadline is over. Who leaves takes its wait out of all deadlines behind.
 * Whatever the head does, looking, entering or giving up, moves all deadlines on that are behind the holder's TTL as it is
 * then: in a queue that never empties the clock would overtake them, and the living would be dropped.
 * Who stands behind a head that leaves a free lock alone may have it skipped before its time, if nobody listens for it.
 */
import type {
  FairAbandon,
  FairAbandonReply,
  FairAcquire,
  FairAcquireReply,
  FairSkip,
  FairSkipReply,
  ForceRequest,
  ForceReply,
  ReleaseRequest,
  ReleaseReply,
} from '../operations.js'
import * as lock from './lock.js'
import {
  withTombstone,
  ttlOf,
  withoutWake,
  withoutExpired,
  type FairQueue,
  type KeyState,
  type Transition,
} from './state.js'

/** What the clocks say: the store's for TTLs, the client's wall clock for deadlines, and the server's wall clock. */
export interface FairClocks {
  readonly nowMs: number
  readonly wallMs: number
  readonly serverMs: number
}

/** The queue's deadlines may be so far behind before they are moved on. */
const SLACK_MS = 100
const NOBODY: FairQueue = { owners: [], deadlines: new Map() }
const FREE_TTL = -2

/** Takes the lock for a new owner, puts it into the queue, or repeats either. */
export function acquire(
  before: KeyState,
  operation: FairAcquire,
  clocks: FairClocks,
): Transition<FairAcquireReply> {
  const { owner, leaseMs, join, pollMs: lookMs } = operation
  const state = withoutExpired(before, clocks.nowMs)
  // Whatever does not depend on the queue is as with the re-entrant lock.
  const taken = lock.acquire(state, { ...operation, op: 'lock.acquire', count: 1 }, clocks.nowMs)
  const { outcome } = taken.reply
  const mine = lock.countsOf(state).has(owner)
  if (mine || (outcome !== 'granted' && outcome !== 'busy')) return taken
  const { queue, changed } = purged(mended(queueOf(state)), clocks, owner)
  const [head] = queue.owners
  const lost = operation.wasQueued && head === undefined
  if (outcome === 'granted' && (head === undefined || head === owner)) {
    const left = without(queue, operation, clocks.wallMs + leaseMs)
    return {
      ...taken,
      state: withQueue(taken.state, left),
      wake: lost || promoted(left, leaseMs, { clocks, lookMs }),
    }
  }
  const seen = outcome === 'busy' ? taken.reply : { ttlMs: FREE_TTL, holder: '' }
  const { next, untilMs } = join
    ? enqueued(queue, { ...operation, ttlMs: seen.ttlMs }, clocks)
    : { next: queue }
  const news = lost || (changed && head !== owner && promoted(queue, seen.ttlMs, { clocks, lookMs }))
  const stood = { state: withQueue(state, next), wake: news }
  if (untilMs === undefined)
    return { ...stood, reply: { outcome: 'busy', ttlMs: seen.ttlMs, holder: seen.holder } }
  const headMs = head === undefined || head === owner ? 0 : leftOf(queue, head, clocks)
  return {
    ...stood,
    reply: {
      outcome: 'queued',
      untilMs,
      ttlMs: seen.ttlMs,
      holder: seen.holder,
      head: head ?? owner,
      headMs,
    },
  }
}

/** Ends an owner, and tells the head of the queue; also when the lock had expired, of which nobody was told. */
export function release(
  before: KeyState,
  operation: ReleaseRequest<string>,
  clocks: FairClocks,
): Transition<ReleaseReply> {
  const step = lock.release(before, operation, clocks.nowMs)
  return step.wake === false && step.reply.outcome !== 'gone' ? step : headTold(step, clocks)
}

/** Takes the lock from the owners that were seen, and tells the head of the queue. */
export function force(
  before: KeyState,
  operation: ForceRequest<string>,
  clocks: FairClocks,
): Transition<ForceReply> {
  const step = lock.force(before, operation, clocks.nowMs)
  return step.wake !== false ? headTold(step, clocks) : step
}

/** Ends an owner that was handed to nobody: out of the lock and out of the queue. */
export function abandon(
  before: KeyState,
  operation: FairAbandon,
  clocks: FairClocks,
): Transition<FairAbandonReply> {
  const { owner, pollMs: lookMs } = operation
  const state = withTombstone(withoutExpired(before, clocks.nowMs), operation, clocks.nowMs)
  const freed = lock.countsOf(state).has(owner)
  const queue = mended(queueOf(state))
  const led = queue.owners[0] === owner
  const unheld = freed ? lock.withoutOwners(state, [owner]) : state
  const ttlMs = unheld.value === undefined ? FREE_TTL : ttlOf(unheld, clocks.nowMs)
  const rest = withQueue(unheld, without(queue, operation, clocks.wallMs + Math.max(0, ttlMs)))
  if (!freed && !stands(queue, owner)) return withoutWake(rest, { outcome: 'none' })
  if (!led && !freed) return withoutWake(rest, { outcome: 'left' })
  const living = purged(queueOf(rest), clocks).queue
  const wake = promoted(living, ttlMs, { clocks, lookMs }) || (freed && living.owners.length === 0)
  return { state: withQueue(rest, living), reply: { outcome: 'left' }, wake }
}

/** Drops the head of a free lock that does not come, if nobody listens for it, and what else its process has left behind. */
export function skip(
  before: KeyState,
  { owner }: FairSkip,
  clocks: FairClocks & { readonly isSubscribed: (owner: string) => boolean },
): Transition<FairSkipReply> {
  const state = withoutExpired(before, clocks.nowMs)
  const { owners, deadlines } = queueOf(state)
  if (state.value !== undefined || owners[0] !== owner) return withoutWake(state, { outcome: 'kept' })
  const [client = ''] = owner.split(':', 1)
  const found = owners.findIndex((other) => other.split(':', 1)[0] !== client || clocks.isSubscribed(other))
  const dead = found === -1 ? owners.length : found
  if (dead === 0) return { state, reply: { outcome: 'kept' }, wake: { hint: 'one', owner } }
  const rest = new Map(deadlines)
  for (const other of owners.slice(0, dead)) rest.delete(other)
  const left = withQueue(state, { owners: owners.slice(dead), deadlines: rest })
  return headTold({ state: left, reply: { outcome: 'skipped' }, wake: false }, clocks)
}

/**
 * Tells the head of the queue, and without one everybody: plain locks have the same key, and what took the lock may have
 * taken the queue along, whose waiters come back then.
 */
function headTold<R>(step: Transition<R>, clocks: FairClocks): Transition<R> {
  const { queue } = purged(queueOf(step.state), clocks)
  const [head] = queue.owners
  const wake = head === undefined ? true : ({ hint: 'one', owner: head } as const)
  return { ...step, state: withQueue(step.state, queue), wake }
}

/** The message to a new head, unless it looks by itself early enough; a TTL of -2: the lock is free. */
function promoted(
  queue: FairQueue,
  ttlMs: number,
  { clocks, lookMs }: { readonly clocks: FairClocks; readonly lookMs: number },
): Transition<unknown>['wake'] {
  const [head] = queue.owners
  if (head === undefined) return false
  const due = (ttlMs !== -1 && ttlMs <= lookMs) || leftOf(queue, head, clocks) <= lookMs
  return due && { hint: 'one', owner: head }
}

/** Drops dead heads, but never the caller. */
function purged(
  queue: FairQueue,
  clocks: FairClocks,
  caller?: string,
): { readonly queue: FairQueue; readonly changed: boolean } {
  const first = queue.owners.findIndex((owner) => owner === caller || leftOf(queue, owner, clocks) > 0)
  const dead = first === -1 ? queue.owners.length : first
  if (dead === 0) return { queue, changed: false }
  const deadlines = new Map(queue.deadlines)
  for (const owner of queue.owners.slice(0, dead)) deadlines.delete(owner)
  return { queue: { owners: queue.owners.slice(dead), deadlines }, changed: true }
}

/** List and deadlines agree again after somebody has touched one of them. */
function mended(queue: FairQueue): FairQueue {
  const { owners, deadlines } = queue
  if (owners.length === deadlines.size) return queue
  const placed = new Set(owners.filter((owner) => deadlines.has(owner)))
  return {
    owners: [...placed],
    deadlines: new Map([...deadlines].filter(([owner]) => placed.has(owner))),
  }
}

/** Puts an owner into the queue, or keeps its place there; and when it might come to the lock. */
function enqueued(
  queue: FairQueue,
  { owner, waitMs, ttlMs }: { readonly owner: string; readonly waitMs: number; readonly ttlMs: number },
  { wallMs }: FairClocks,
): { readonly next: FairQueue; readonly untilMs: number } {
  const { owners, deadlines } = queue
  if (!deadlines.has(owner)) {
    const last = owners.at(-1)
    const untilMs = last === undefined ? ttlMs : Math.max(0, (deadlines.get(last) ?? wallMs) - wallMs)
    const next = {
      owners: [...owners, owner],
      deadlines: new Map(deadlines).set(owner, untilMs + waitMs + wallMs),
    }
    return { next, untilMs }
  }
  const untilMs = Math.max(0, ttlMs)
  const lateMs = latenessOf(queue, { owner, waitMs }, wallMs + untilMs)
  return { next: lateMs > 0 ? shifted(queue, owners, lateMs) : queue, untilMs }
}

/**
 * How far the queue's deadlines are behind, if the owner is its head: that one's counts from the end of the holder's TTL,
 * and all others from it.
 */
function latenessOf(
  { owners, deadlines }: FairQueue,
  { owner, waitMs }: { readonly owner: string; readonly waitMs: number },
  endMs: number,
): number {
  const deadline = deadlines.get(owner)
  if (owners[0] !== owner || deadline === undefined) return 0
  const lateMs = endMs + waitMs - deadline
  return lateMs > SLACK_MS ? lateMs : 0
}

/** Takes an owner out; those behind it do not count with its wait any more. The holder's TTL ends at `endMs`. */
function without(
  queue: FairQueue,
  { owner, waitMs }: { readonly owner: string; readonly waitMs: number },
  endMs: number,
): FairQueue {
  if (!stands(queue, owner)) return queue
  const place = queue.owners.indexOf(owner)
  const behind = place === -1 ? [] : queue.owners.slice(place + 1).filter((other) => other !== owner)
  const byMs = latenessOf(queue, { owner, waitMs }, endMs) - waitMs
  const deadlines = new Map(shifted(queue, behind, byMs).deadlines)
  deadlines.delete(owner)
  return { owners: queue.owners.filter((other) => other !== owner), deadlines }
}

function stands({ owners, deadlines }: FairQueue, owner: string): boolean {
  return deadlines.has(owner) || owners.includes(owner)
}

function shifted(queue: FairQueue, owners: readonly string[], byMs: number): FairQueue {
  const deadlines = new Map(queue.deadlines)
  for (const owner of new Set(owners)) deadlines.set(owner, (deadlines.get(owner) ?? 0) + byMs)
  return { ...queue, deadlines }
}

/**
 * How long an owner's place is kept. A client whose clock is ahead must not drop others before their time: what is over
 * by its clock has to be over by the server's, too.
 */
function leftOf({ deadlines }: FairQueue, owner: string, { wallMs, serverMs }: FairClocks): number {
  const deadline = deadlines.get(owner) ?? 0
  return deadline > wallMs ? deadline - wallMs : deadline - Math.min(wallMs, serverMs)
}

function queueOf(state: KeyState): FairQueue {
  return state.fair ?? NOBODY
}

function withQueue(state: KeyState, queue: FairQueue): KeyState {
  if (queue.owners.length > 0 || queue.deadlines.size > 0) return { ...state, fair: queue }
  const rest = { ...state }
  delete rest.fair
  return rest
}
