/** When a waiter for permits rests, and for how long. test/sim/fairness/crowd.full.test.ts has whole fleets. */
import { afterEach, expect, test, vi } from 'vitest'
import { Crowd, type QueuedCaller } from '../../../../src/lease/waiting/permits/crowd.ts'
import { ManualClock } from '../../../../src/util/clock.ts'

const ROUND_TRIP_MS = 2

afterEach(() => void vi.restoreAllMocks())

/** Returns a waiter that has lost a race, and has learned the number of its rivals. Its rests are the longest. */
async function amongRivals(rivals: number | undefined) {
  vi.spyOn(Math, 'random').mockReturnValue(1)
  const clock = new ManualClock()
  const count = vi.fn(() => Promise.resolve(rivals))
  const crowd = new Crowd(clock, count)
  const callers: QueuedCaller[] = []
  const join = (waitTimeMs: number, signal?: AbortSignal): void => {
    const caller = {
      startedMs: clock.now(),
      deadlineMs: clock.now() + waitTimeMs,
      options: { signal, waitTimeMs },
    }
    callers.push(caller)
    crowd.recordCaller(caller)
  }
  const lose = () => crowd.recordLostRace(clock.now() - ROUND_TRIP_MS, callers)
  const restMs = () => (lose()?.untilMs ?? clock.now()) - clock.now()
  join(Infinity)
  expect(lose()).toBeUndefined()
  await clock.advance(10)
  return { callers, clock, count, crowd, join, lose, restMs }
}

test.each([
  [undefined, 0],
  [3, 0],
  [4, 4],
  [99, 99],
  [5_000, 250],
])('with %s rivals, a rest lasts at most %i ms', async (rivals, limitMs) => {
  expect((await amongRivals(rivals)).restMs()).toBe(limitMs)
})

test('the length of a rest is random, so that the rivals do not ask together', async () => {
  const { restMs } = await amongRivals(100)
  vi.spyOn(Math, 'random').mockReturnValue(0.25)
  expect(restMs()).toBe(25)
})

test('a rest ends 250 ms before the earliest waitTime in the queue', async () => {
  const { clock, join, lose, restMs } = await amongRivals(100)
  for (const waitTimeMs of [280, 300]) join(waitTimeMs)
  expect(restMs()).toBe(30)
  await clock.advance(30)
  expect(lose()).toBeUndefined()
})

test('a caller with a signal prevents rests for its first second', async () => {
  const { clock, crowd, join, lose, restMs } = await amongRivals(100)
  await clock.advance(990)
  lose()
  join(Infinity, new AbortController().signal)
  await clock.advance(999)
  expect(restMs()).toBe(0)
  await clock.advance(1)
  crowd.recordGrant()
  expect(restMs()).toBe(200)
})

test('an impatient caller prevents rests and counts while it is queued, and for at most a second more', async () => {
  const { callers, clock, count, join, lose, restMs } = await amongRivals(100)
  join(1_200)
  await clock.advance(1_000)
  expect(restMs()).toBe(0)
  expect(count).toHaveBeenCalledTimes(1)
  callers.pop()
  await clock.advance(1_000)
  lose()
  await clock.advance(0)
  expect(restMs()).toBe(50)
})

test('reads the queue once a second, and not at each lost race', async () => {
  const { callers, clock, lose } = await amongRivals(100)
  const iterate = vi.spyOn(callers, Symbol.iterator)
  for (let i = 0; i < 25; i++) {
    await clock.advance(100)
    lose()
  }
  expect(iterate).toHaveBeenCalledTimes(2)
})

test('rests shrink with each lost race, down to a quarter, until the next grant', async () => {
  const { crowd, restMs } = await amongRivals(60)
  expect([restMs(), restMs(), restMs(), restMs()]).toEqual([60, 40, 30, 30])
  crowd.recordGrant()
  expect(restMs()).toBe(120)
})

test.each([2, undefined])('counts once a second, and stops resting if the result is %s', async (rivals) => {
  const { clock, count, lose, restMs } = await amongRivals(100)
  count.mockResolvedValue(rivals)
  await clock.advance(980)
  lose()
  expect(count).toHaveBeenCalledTimes(1)
  await clock.advance(10)
  lose()
  await clock.advance(0)
  expect(restMs()).toBe(0)
})

test.each([
  [6, true],
  [7, false],
])(
  'if releases are %i round trips apart, whether a poll ends the rest is %s',
  async (roundTrips, isPolled) => {
    const { clock, crowd, lose } = await amongRivals(100)
    await clock.advance(500)
    crowd.recordGrant()
    // Two at once do not make the turns short.
    await clock.advance(2 * roundTrips * ROUND_TRIP_MS)
    crowd.recordRelease()
    crowd.recordRelease()
    lose()
    expect(lose()?.endsWithPoll).toBe(isPolled)
  },
)

test.each([
  [13, 2, true, 60],
  [12, 2, true, 0],
  [13, 2, false, 0],
])(
  'without a count, after %i releases and %i grants in a second, an instance that holds permits (%s) rests for up to %i ms',
  async (releases, grants, isHolding, limitMs) => {
    vi.spyOn(Math, 'random').mockReturnValue(1)
    const clock = new ManualClock()
    const crowd = new Crowd(clock, undefined)
    const restMs = () =>
      (crowd.recordLostRace(clock.now() - ROUND_TRIP_MS, [])?.untilMs ?? clock.now()) - clock.now()
    expect(restMs()).toBe(0)
    for (let i = 0; i < releases; i++) crowd.recordRelease()
    for (let i = 0; i < grants; i++)
      crowd.recordGrant({ onceEnded: (end) => (isHolding ? undefined : end()) })
    await clock.advance(1_000)
    expect(restMs()).toBe(limitMs)
    // The next second has no releases.
    await clock.advance(1_000)
    expect(restMs()).toBe(0)
  },
)
