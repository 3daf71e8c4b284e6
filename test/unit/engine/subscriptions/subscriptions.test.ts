/** The channel subscriptions that one process shares on one connection. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { Subscriptions } from '../../../../src/engine/subscriptions/subscriptions.js'

it('adding a listener after Subscriptions.close() does not open a connection', async () => {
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
