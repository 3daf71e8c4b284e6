/** Waiters on a store whose subscription reads the stored objects, as MySQL's shared poll does. */
import { expect, test } from 'vitest'
import { createFixture } from './reserver-fixture.js'

test.each(['lock', 'mutex'] as const)(
  'staggered waiters for a %s poll rarely and at the same time, so that their polls can share a statement',
  async (kind) => {
    const { clock, start } = createFixture()
    const [holder, { engine, holdfast }] = [start().holdfast, start()]
    const subscribe = engine.subscribe.bind(engine)
    engine.subscribe = (topic, listener) => {
      const subscription = subscribe(topic, listener)
      return { live: subscription.live, close: () => subscription.close(), readsStore: true }
    }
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
