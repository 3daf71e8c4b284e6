import { expect, test } from 'vitest'
import { Callers } from '../../../../src/lease/commands/callers.ts'

test.each([0, 15, 25, 35, 45, 55])(
  'a caller that began at %i is placed by age, behind the first',
  (startedMs) => {
    const callers = new Callers<number>()
    for (const call of [10, 20, 30, 40, 50, startedMs, 60]) callers.add(call, (other) => other > call)
    callers.delete(30)
    expect([...callers]).toEqual([10, ...[20, 40, 50, 60, startedMs].sort((a, b) => a - b)])
  },
)

test.each([1.5, 998.5])('placing a caller at %d of 1,000 does not walk the queue', (call) => {
  const callers = new Callers<number>()
  for (let i = 0; i < 1_000; i++) callers.add(i)
  let comparisons = 0
  callers.add(call, (other) => ((comparisons += 1), other > call))
  expect(comparisons).toBeLessThan(10)
})
