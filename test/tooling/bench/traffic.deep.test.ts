import { expect, test } from 'vitest'
import {
  applySettings,
  DEFAULT_TRAFFIC,
  planCalls,
  summarise,
  verifyLimit,
  type Outcome,
} from '../../../bench/support/traffic.ts'

const CALL: Outcome = { process: 0, at: 100, names: [1], holdMs: 0, waitMs: 300 }

test('a plan follows its seed, its rate and the popularity of its names', () => {
  const traffic = { ...DEFAULT_TRAFFIC, rate: 1_000, seconds: 5, names: 2, skew: 1 }
  const calls = planCalls(traffic, 1)
  expect(planCalls(traffic, 1)).toEqual(calls)
  expect(planCalls({ ...traffic, seed: 2 }, 1)[0]).not.toEqual(calls[0])
  expect(calls.length / 5_000).toBeCloseTo(1, 1)
  expect(calls.filter(({ names }) => names[0] === 0).length / calls.length).toBeCloseTo(2 / 3, 1)
})

test('failed and unfinished calls are counted with their waits, unless they need the stuck name', () => {
  const outcomes = [
    { ...CALL, grantedAt: 500, releasedAt: 1_500, endedAt: 1_501 },
    { ...CALL, endedAt: 400, error: 'timeout' },
    CALL,
    { ...CALL, names: [1, 0], endedAt: 900, error: 'timeout' },
  ]
  const traffic = { ...DEFAULT_TRAFFIC, rate: 4, seconds: 1, names: 2, permits: 3, stuck: 1 }
  expect(summarise(outcomes, traffic, 2_000)).toEqual({
    served: 1,
    errors: ['timeout'],
    unfinished: 1,
    waits: [400, 300, 1_900],
    lastFailureAt: 400,
    utilisation: 0.25,
  })
})

test('a run fails if a name had too many holders', () => {
  const first = { ...CALL, names: [0, 1], grantedAt: 1, releasedAt: 3 }
  verifyLimit([first, { ...CALL, grantedAt: 4, releasedAt: 5 }], DEFAULT_TRAFFIC, 1)
  expect(() => verifyLimit([first, { ...CALL, grantedAt: 2, releasedAt: 5 }], DEFAULT_TRAFFIC, 1)).toThrow(
    'found 2',
  )
  expect(() => verifyLimit([first], { ...DEFAULT_TRAFFIC, stuck: 1 }, 1)).toThrow('found 2')
})

test('a plan has its share of writers, and a run fails if one was not alone', () => {
  const calls = planCalls({ ...DEFAULT_TRAFFIC, burst: 6, writeEvery: 3 }, 1)
  expect(calls.filter(({ isWrite }) => isWrite)).toHaveLength(2)
  const writer = { ...CALL, isWrite: true, grantedAt: 2, releasedAt: 4 }
  const verifyWithReaders = (grantedAt: number) => {
    const reader = { ...CALL, grantedAt, releasedAt: 9 }
    verifyLimit([writer, reader, reader], DEFAULT_TRAFFIC, Infinity)
  }
  verifyWithReaders(5)
  for (const grantedAt of [1, 3]) expect(() => verifyWithReaders(grantedAt)).toThrow('the only holder')
})

test('--set replaces settings, and refuses unknown names and invalid numbers', () => {
  expect(applySettings(DEFAULT_TRAFFIC, ['rate=5', 'stores=MySQL'])).toMatchObject({
    rate: 5,
    stores: 'MySQL',
  })
  for (const assignment of ['rates=5', 'rate', 'rate=fast', 'rate=-1'])
    expect(() => applySettings(DEFAULT_TRAFFIC, [assignment])).toThrow(`--set ${assignment}: expected`)
})
