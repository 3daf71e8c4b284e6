/** State views for the SQL histories. Absolute timestamps are compared as remaining time. */
import { NEVER_EXPIRES_MS } from '../../src/engine/model/permits.ts'
import type { KeyState } from '../../src/engine/model/state.ts'
import { COUNTS } from './count-history.ts'
import { FAIR_NAME, FAIR_OWNERS } from './fair-history.ts'
import { roundReplyTimes } from './fair-harness.ts'
import { TIME_UNIT_MS } from './history.ts'
import { NAME as PERMITS_NAME } from './permits-history.ts'
import { LOCKS, type KeyEntry, type StateView } from './redis-harness.ts'

/** Semaphores and latches. Only the notification type of a message is compared, because the SQL engine has no payloads. */
export const DATABASE_COUNTS: StateView = { ...COUNTS, topics: notificationsOf(COUNTS) }

/** A fair lock, its queue, and the remaining time of each queue entry. */
export const FAIR: StateView = {
  names: [FAIR_NAME],
  topics: (name) =>
    [undefined, ...FAIR_OWNERS].map((owner) => [
      { family: 'lock', name, ...(owner === undefined ? {} : { owner }) },
      (notification) => `${owner ?? 'everybody'} ${notification}`,
    ]),
  reply: roundReplyTimes,
  entries: (name, state, nowMs) => {
    const { owners, deadlines } = state.fair ?? { owners: [], deadlines: new Map<string, number>() }
    return [
      ...LOCKS.entries(name, state, nowMs),
      auxiliaryEntry('queue', owners),
      auxiliaryEntry('deadlines', remainingUnits(deadlines, nowMs)),
    ]
  },
}

/** The counter of a permit semaphore, and the remaining time of each acquired permit. */
export const PERMITS: StateView = {
  names: [PERMITS_NAME],
  topics: notificationsOf(COUNTS),
  entries: (name, state, nowMs) => [
    ...COUNTS.entries(name, state, nowMs),
    ...tombstonesOf(state, nowMs),
    auxiliaryEntry('permits', remainingUnits(state.permits ?? new Map(), nowMs)),
    auxiliaryEntry('option', optionOf(state, nowMs)),
  ],
}

/** The recorded option, and the time units until its cap ends. */
function optionOf({ value }: KeyState, nowMs: number): unknown {
  if (value?.kind !== 'count' || value.option === undefined) return []
  const { permits, cappedUntilMs } = value.option
  return cappedUntilMs === undefined
    ? [permits]
    : remainingUnits(new Map([[String(permits), cappedUntilMs]]), nowMs)
}

function notificationsOf(view: StateView): StateView['topics'] {
  return (name) =>
    view.topics(name).map(([topic]) => [topic, (notification) => `${topic.family} ${name} ${notification}`])
}

function tombstonesOf({ tombstones }: KeyState, nowMs: number): [string, KeyEntry][] {
  return [...tombstones].map(([id, endMs]) => [id, { type: 'tombstone', value: '1', ttlMs: endMs - nowMs }])
}

function auxiliaryEntry(type: string, value: unknown): [string, KeyEntry] {
  return [type, { type, value, ttlMs: -1 }]
}

/** Rounds to whole time units, because real time passes and the client reads its clock before the database does. */
function remainingUnits(times: ReadonlyMap<string, number>, nowMs: number): Record<string, number> {
  const units = (endMs: number) =>
    endMs >= NEVER_EXPIRES_MS ? Infinity : Math.round((endMs - nowMs) / TIME_UNIT_MS) + 0
  return Object.fromEntries([...times].map(([id, endMs]) => [id, units(endMs)]))
}
