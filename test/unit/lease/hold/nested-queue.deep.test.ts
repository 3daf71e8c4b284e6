import { expect, test } from 'vitest'
import { Interrupt } from '../../../../src/lease/commands/interrupt.ts'
import { NestedQueue } from '../../../../src/lease/hold/nested-queue.ts'
import { ManualClock } from '../../../../src/util/clock.ts'
import { startProcessorTimer } from '../../../support/processor-time.ts'

test('emptying a queue of 100,000 callers takes about as much processor time as filling it', () => {
  const queue = new NestedQueue(new ManualClock(), true)
  const costOf = (step: () => unknown): number => {
    const elapsed = startProcessorTimer()
    for (let i = 0; i < 100_000; i++) step()
    return elapsed()
  }
  const filling = costOf(() => queue.enter(new Interrupt(), Infinity))
  expect(costOf(() => queue.leave())).toBeLessThan(3 * filling)
})
