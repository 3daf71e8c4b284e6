import { expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { HandOffCooldown } from '../../../../src/lease/waiting/hand-off-fairness.js'

const make = (answersAfterMs: number, others = 1) => {
  const clock = new ManualClock()
  const over: number[] = []
  const yielding = new HandOffCooldown({
    clock,
    countOtherSubscribers: () =>
      new Promise((resolve) => {
        clock.setTimer(() => {
          resolve(others)
        }, answersAfterMs)
      }),
    onEnd: () => over.push(clock.now()),
  })
  const begunAt = clock.now()
  const overAfter = () => over.map((at) => at - begunAt)
  return { clock, yielding, overAfter }
}

test('the time of others begins when the server has answered, however long this process paused itself', async () => {
  const { clock, yielding, overAfter } = make(50)
  yielding.begin(0.3)
  await clock.advance(51)
  expect(overAfter()).toEqual([])
  await clock.advance(100)
  expect(overAfter()).toEqual([52])
})

test('a release that is heard before that answer is the own one, the next one is for this process', async () => {
  const { clock, yielding, overAfter } = make(50)
  yielding.begin(0.3)
  expect(yielding.skipsRelease()).toBe(true)
  expect(yielding.skipsRelease()).toBe(false)
  await clock.advance(200)
  expect(overAfter()).toEqual([])
})

test('each of the others has a turn, and the wait for a silent one is short', async () => {
  const { clock, yielding, overAfter } = make(1, 3)
  yielding.begin(1)
  await clock.advance(10)
  yielding.begin(1)
  const heard = [yielding.skipsRelease(), yielding.skipsRelease(), yielding.skipsRelease()]
  expect(heard).toEqual([true, true, true])
  expect(yielding.skipsRelease()).toBe(false)
  yielding.begin(1)
  expect([yielding.skipsRelease(), yielding.skipsRelease()]).toEqual([true, true])
  await clock.advance(10)
  expect(overAfter()).toHaveLength(2)
})
