/** Waiters on a store whose subscription reads the stored objects, as MySQL's shared poll does. */
import { expect, test } from 'vitest'
import type { InterceptingEngine } from '../../../support/intercepting-engine.ts'
import { createFixture, read, write } from './reserver-fixture.ts'

function useSharedPoll(engine: InterceptingEngine): void {
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = (topic, listener) => {
    const subscription = subscribe(topic, listener)
    return { live: subscription.live, close: () => subscription.close(), readsStore: true }
  }
}

test.each(['lock', 'mutex'] as const)(
  'staggered waiters for a %s poll rarely and at the same time, so that their polls can share a statement',
  async (kind) => {
    const { clock, start } = createFixture()
    const [holder, { engine, holdfast }] = [start().holdfast, start()]
    useSharedPoll(engine)
    await clock.advance(1_000 - (clock.now() % 1_000))
    for (const name of ['a', 'b', 'c']) {
      await holder[kind](name).acquire({ leaseTime: 600_000 })
      void holdfast[kind](name)
        .acquire()
        .catch(() => undefined)
      await clock.advance(300)
    }
    const pollTimes: number[] = []
    engine.interceptor = ({ op }, run) => {
      if (op.endsWith('.acquire')) pollTimes.push(clock.now())
      return run()
    }
    await clock.advance(12_000)
    expect([pollTimes.length, new Set(pollTimes).size]).toEqual([6, 2])
    await holdfast.close({ drain: 0 })
  },
)

test('queued readers do not wait for the first of them, so that they can share a write', async () => {
  const { clock, start, inUnrelatedContext, timeToSettle } = createFixture()
  const delayMs = 10
  const writer = await inUnrelatedContext(() => write(start().holdfast))
  const { engine, holdfast } = start(delayMs)
  useSharedPoll(engine)
  const readers = Array.from({ length: 3 }, () => inUnrelatedContext(() => read(holdfast)))
  await clock.advance(200)
  await writer.release()
  expect(await timeToSettle(Promise.all(readers), 400)).toBeLessThan(2 * delayMs)
})
