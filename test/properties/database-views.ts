/** How a database's histories look at objects whose keys name times of the clock: those are written as what is left of them. */
import { NEVER_EXPIRES_MS } from '../../src/engine/model/permits.js'
import type { KeyState } from '../../src/engine/model/state.js'
import { COUNTS } from './count-history.js'
import { FAIR_NAME, FAIR_OWNERS } from './fair-history.js'
import { rounded } from './fair-harness.js'
import { GRAIN_MS } from './history.js'
import { NAME as PERMITS_NAME } from './permits-history.js'
import { LOCKS, type Entry, type View } from './redis-harness.js'

/** Numbers and latches. What a message says beside its hint is known only where it goes over the wire. */
export const HEARD_COUNTS: View = { ...COUNTS, topics: hintsOf(COUNTS) }

/** The lock, its queue, and how long each place in it is kept. */
export const FAIR: View = {
  names: [FAIR_NAME],
  topics: (name) =>
    [undefined, ...FAIR_OWNERS].map((owner) => [
      { family: 'lock', name, ...(owner === undefined ? {} : { owner }) },
      (hint) => `${owner ?? 'everybody'} ${hint}`,
    ]),
  reply: rounded,
  entries: (name, state, nowMs) => {
    const { owners, deadlines } = state.fair ?? { owners: [], deadlines: new Map<string, number>() }
    return [
      ...LOCKS.entries(name, state, nowMs),
      beside('queue', owners),
      beside('deadlines', left(deadlines, nowMs)),
    ]
  },
}

/** The number of a semaphore with leases, and for how long each permit is out. */
export const PERMITS: View = {
  names: [PERMITS_NAME],
  topics: hintsOf(COUNTS),
  entries: (name, state, nowMs) => [
    ...COUNTS.entries(name, state, nowMs),
    ...tombstonesOf(state, nowMs),
    beside('permits', left(state.permits ?? new Map(), nowMs)),
  ],
}

function hintsOf(view: View): View['topics'] {
  return (name) => view.topics(name).map(([topic]) => [topic, (hint) => `${topic.family} ${name} ${hint}`])
}

function tombstonesOf({ tombstones }: KeyState, nowMs: number): [string, Entry][] {
  return [...tombstones].map(([id, endMs]) => [id, { type: 'tombstone', value: '1', ttlMs: endMs - nowMs }])
}

function beside(type: string, value: unknown): [string, Entry] {
  return [type, { type, value, ttlMs: -1 }]
}

/** In whole grains: real time takes a little of each, and a client reads its clock before the database does. */
function left(times: ReadonlyMap<string, number>, nowMs: number): Record<string, number> {
  const grains = (endMs: number) =>
    endMs >= NEVER_EXPIRES_MS ? Infinity : Math.round((endMs - nowMs) / GRAIN_MS) + 0
  return Object.fromEntries([...times].map(([id, endMs]) => [id, grains(endMs)]))
}
