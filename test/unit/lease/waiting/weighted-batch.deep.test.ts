import { expect, test } from 'vitest'
import { createFixture } from './reserver-fixture.ts'
import { startProcessorTimer } from '../../../support/processor-time.ts'

/** Returns the processor time of a batch of small requests, while `blocked` larger ones wait ahead of them. */
async function costBehind(blocked: number): Promise<number> {
  const { clock, start } = createFixture()
  const { holdfast } = start()
  const semaphore = holdfast.semaphore('x', { permits: 5 })
  await semaphore.acquire(2)
  for (let i = 0; i < blocked; i++) semaphore.acquire(4).catch(() => undefined)
  await clock.advance(0)
  const elapsed = startProcessorTimer()
  await Promise.all(Array.from({ length: 1_000 }, () => semaphore.using(2, () => undefined)))
  const cost = elapsed()
  await holdfast.close({ drain: 0 })
  return cost
}

test('the processor time of a grant does not grow with the number of requests that do not fit', async () => {
  const few = await costBehind(10)
  expect(await costBehind(10_000)).toBeLessThan(3 * few)
}, 120_000)
