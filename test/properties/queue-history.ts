/** Repeats the histories of exclusive locks with added updates of their queues, and with a `waiter` in each acquire. */
import fc from 'fast-check'
import { QUEUE_TTL_MS } from '../../src/engine/model/queue.js'
import type { QueueUpdate } from '../../src/engine/operations.js'
import {
  fencedHistories,
  handOffHistories,
  mutexHistories,
  NAMES,
  TIME_UNIT_MS,
  type Action,
} from './history.js'
import { LOCKS, TOKENS, type KeyEntry, type StateView } from './redis-harness.js'

type Family = QueueUpdate['family']

/** One id is all digits, like a time, and one starts with another. */
const WAITERS = ['0123456789abcdef', '0123', 'ffffffffffffffff', 'a0']
const KEY_PREFIXES = { lock: 'redisson_unlock_latch', mutex: 'holdfast_mutex_tombstone' }
const CHANNEL_PREFIXES = { lock: 'redisson_lock__channel', mutex: 'holdfast_mutex__channel' }

function withQueueSteps(histories: fc.Arbitrary<Action[]>, family: Family): fc.Arbitrary<Action[]> {
  const [name] = NAMES
  const update: fc.Arbitrary<Action> = fc.record({
    op: fc.constant('queue.update' as const),
    family: fc.constant(family),
    name: fc.constant(name),
    waiter: fc.constantFrom(...WAITERS),
    action: fc.constantFrom('join', 'join', 'join', 'join', 'leave', 'skip'),
    waitedMs: fc.constantFrom(0, 0, 1, 2, 9).map((units) => units * TIME_UNIT_MS),
  })
  const pause: fc.Arbitrary<Action> = fc
    .constantFrom(QUEUE_TTL_MS - TIME_UNIT_MS, QUEUE_TTL_MS)
    .map((ms) => ({ op: 'time', ms }))
  const extra = fc.record({
    before: fc.array(fc.oneof({ weight: 20, arbitrary: update }, { weight: 1, arbitrary: pause }), {
      maxLength: 2,
    }),
    // The queue matters only for a free lock.
    isFreed: fc.boolean(),
    waiter: fc.constantFrom(undefined, ...WAITERS),
  })
  return fc.tuple(histories, fc.array(extra, { minLength: 30, maxLength: 30 })).map(([actions, extras]) =>
    actions.flatMap((act, i): Action[] => {
      const { before = [], isFreed, waiter } = extras[i] ?? {}
      if (act.op !== 'lock.acquire' && act.op !== 'fenced.acquire' && act.op !== 'mutex.acquire')
        return [...before, act]
      return [...before, ...(isFreed ? [{ op: 'other.delete', name } as const] : []), { ...act, waiter }]
    }),
  )
}

/** Rounds the waits in a queue down to whole time units, which removes the time that the test has taken. */
function withWholeUnits(text: string): string {
  return text.replaceAll(/(?<=:)\d+/g, (ms) => String(Number(ms) - (Number(ms) % TIME_UNIT_MS)))
}

function withQueue(view: StateView, family: Family): StateView {
  const storedAs = (text: string) => (family === 'lock' ? { waiters: text } : text)
  return {
    ...view,
    topics: (name) =>
      [undefined, ...WAITERS].map((waiter) => {
        const channel = `${CHANNEL_PREFIXES[family]}:{${name}}${waiter === undefined ? '' : `:${waiter}`}`
        const topic = waiter === undefined ? { family, name } : { family, name, waiter }
        return [topic, (notification) => `${channel} ${notification === 'all' ? '1' : '0'}`]
      }),
    entries: (name, state, nowMs) => {
      if (state.queue === undefined) return view.entries(name, state, nowMs)
      const { entries, endMs } = state.queue
      const text = entries
        .map(({ waiter, sinceMs }) => `${waiter}:${endMs - QUEUE_TTL_MS - sinceMs}`)
        .join(' ')
      const type = family === 'lock' ? 'hash' : 'string'
      const entry: KeyEntry = { type, value: storedAs(withWholeUnits(text)), ttlMs: endMs - nowMs }
      return [...view.entries(name, state, nowMs), [`${KEY_PREFIXES[family]}:{${name}}:queue`, entry]]
    },
    value: (key, value) =>
      key.endsWith(':queue') ? (JSON.parse(withWholeUnits(JSON.stringify(value))) as unknown) : value,
  }
}

/** The histories and the view of each type of lock that has a queue. */
export const QUEUED = {
  lock: { histories: withQueueSteps(handOffHistories, 'lock'), view: withQueue(LOCKS, 'lock') },
  fencedLock: { histories: withQueueSteps(fencedHistories, 'lock'), view: withQueue(TOKENS, 'lock') },
  mutex: { histories: withQueueSteps(mutexHistories, 'mutex'), view: withQueue(LOCKS, 'mutex') },
} as const
