/** The channels of one process on one link. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { Subscriptions } from '../../../../src/engine/subscriptions/subscriptions.js'

it('a listener that comes after the end does not open the link again', async () => {
  let opened = 0
  const subscriptions = new Subscriptions(() => {
    opened += 1
    const done = Promise.resolve()
    return {
      subscribe: () => done,
      unsubscribe: () => done,
      check: () => Promise.resolve(true),
      close: () => done,
    }
  }, new ManualClock())
  await subscriptions.close()
  const late = subscriptions.add('channel', () => undefined)
  expect(await late.live).toBe(false)
  late.close()
  expect({ opened, size: subscriptions.size }).toEqual({ opened: 0, size: 0 })
})
