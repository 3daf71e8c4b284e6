/** Tests how the benchmarks choose settings and decide whether an aim is met. */
import { expect, test } from 'vitest'
import { LOCK } from '../../../bench/contenders/index.mjs'
import { interleave, labelOf } from '../../../bench/support/case.js'
import { atLeast, atMost } from '../../../bench/support/aims.js'
import { shortlist, withPipelining } from '../../../bench/support/settings.js'

test.each([
  ['atLeast', 1, [1.01, 1.03, 1.11], 'met'],
  ['atLeast', 1, [0.98, 1.03, 1.11], 'tie'],
  ['atLeast', 1, [0.9, 0.97, 1.02], 'tie'],
  ['atLeast', 1, [0.9, 0.97, 0.99], 'missed'],
  ['atLeast', 0.98, [0.947, 0.973, 0.988], 'missed'],
  ['atMost', 1.2, [0.77, 1.08, 2.33], 'tie'],
  ['atMost', 1.2, [0.77, 1.08, 1.19], 'met'],
  ['atMost', 1.2, [NaN, NaN, NaN], 'missed'],
] as const)(
  'the benchmark target %s(%d) rates the confidence interval %j as "%s"',
  (name, limit, [low, value, high], verdict) => {
    const compare = { atLeast, atMost }[name]
    expect(compare('aim', { low, value, high }, limit).verdict).toBe(verdict)
  },
)

test('shortlist() keeps the best setting of each library and the three best overall', () => {
  const trial = (name: string, retryMs: number, rate: number) => ({
    contender: { ...LOCK, name, retryMs },
    rounds: [rate],
  })
  const fast = [trial('fast', 1, 90), trial('fast', 5, 100), trial('fast', 10, 70), trial('fast', 20, 50)]
  const slow = [trial('slow', 1, NaN), trial('slow', 5, 10), trial('slow', 20, 11)]
  const chosen = (lowerIsBetter: boolean) =>
    shortlist([...fast, ...slow], [{ name: 'rate', of: (rate) => rate, lowerIsBetter }]).map(labelOf)
  expect(chosen(false)).toEqual([
    'fast (ioredis, retry 1 ms)',
    'fast (ioredis, retry 5 ms)',
    'fast (ioredis, retry 10 ms)',
    'slow (ioredis, retry 20 ms)',
  ])
  expect(chosen(true)).toEqual([
    'fast (ioredis, retry 20 ms)',
    'slow (ioredis, retry 5 ms)',
    'slow (ioredis, retry 20 ms)',
  ])
})

test('interleave() varies the order in which the benchmarked libraries run', async () => {
  const names = ['a', 'b', 'c', 'd', 'e']
  const order: string[] = []
  const contenders = names.map((name) => ({ ...LOCK, name }))
  await interleave(contenders, { rounds: 5, showProgress: () => undefined }, async ({ name }) =>
    order.push(name),
  )
  for (const name of names) {
    const before = order.flatMap((one, i) => (one === name ? [order[i - 1]] : []))
    expect(before).toHaveLength(5)
    for (const other of names) expect(before.filter((one) => one === other).length).toBeLessThan(4)
  }
})

test('withPipelining() adds a pipelined variant for competing libraries but not for Holdfast', () => {
  expect(withPipelining(LOCK)).toEqual([LOCK])
  expect(withPipelining({ ...LOCK, kind: 'peer', setting: 'default' }).map(labelOf)).toEqual([
    'Lock (ioredis)',
    'Lock (ioredis, pipelining)',
  ])
})
