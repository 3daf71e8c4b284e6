import { expect, test } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { Interrupt } from '../../../../src/lease/commands/interrupt.ts'
import { NestedQueue } from '../../../../src/lease/hold/nested-queue.ts'

const createFixture = () => {
  const clock = new ManualClock()
  const nestedQueue = new NestedQueue(clock, true)
  const order: string[] = []
  const enter = (name: string, waitMs = Infinity) => {
    const interrupt = new Interrupt()
    const entering = nestedQueue.enter(interrupt, waitMs)
    void entering.then((outcome) => order.push(`${name} ${outcome}`))
    return interrupt
  }
  return { clock, nestedQueue, order, enter }
}

test('NestedQueue admits one caller at a time, in arrival order', async () => {
  const { clock, nestedQueue, order, enter } = createFixture()
  expect(nestedQueue.tryEnter()).toBe(true)
  expect(nestedQueue.tryEnter()).toBe(false)
  enter('a')
  enter('b')
  await clock.advance(1_000)
  expect(order).toEqual([])
  nestedQueue.leave()
  await clock.advance(0)
  expect(order).toEqual(['a entered'])
  expect(nestedQueue.tryEnter()).toBe(false)
  nestedQueue.leave()
  nestedQueue.leave()
  await clock.advance(0)
  expect(order).toEqual(['a entered', 'b entered'])
  expect(nestedQueue.tryEnter()).toBe(true)
})

test('NestedQueue skips callers that timed out or were interrupted', async () => {
  const { clock, nestedQueue, order, enter } = createFixture()
  enter('inside')
  enter('late', 50)
  const gone = enter('gone')
  enter('next')
  await clock.advance(60)
  gone.fire('reason')
  nestedQueue.leave()
  await clock.advance(0)
  expect(order).toEqual(['inside entered', 'late timeout', 'gone interrupted', 'next entered'])
  expect(clock.pendingTimers).toBe(0)
})

test("NestedQueue.enter() returns 'interrupted' at once if the call was already interrupted", async () => {
  const { clock, nestedQueue } = createFixture()
  nestedQueue.tryEnter()
  const interrupt = new Interrupt()
  interrupt.fire('reason')
  expect(await nestedQueue.enter(interrupt, 1_000)).toBe('interrupted')
  expect(clock.pendingTimers).toBe(0)
})

test('a closed NestedQueue refuses waiting and new callers', async () => {
  const { clock, nestedQueue, order, enter } = createFixture()
  nestedQueue.tryEnter()
  enter('a')
  enter('b', 1_000)
  nestedQueue.close()
  await clock.advance(0)
  expect(order).toEqual(['a closed', 'b closed'])
  nestedQueue.leave()
  enter('c')
  await clock.advance(0)
  expect(order.at(-1)).toBe('c closed')
  expect(nestedQueue.tryEnter()).toBe(false)
  expect(clock.pendingTimers).toBe(0)
  expect(new NestedQueue(new ManualClock(), false).tryEnter()).toBe(false)
})
