/** The channel subscriptions that one process shares on one connection. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.ts'
import { Subscriptions } from '../../../../src/engine/subscriptions/subscriptions.ts'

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

it('a new listener repeats a failed subscription, but only a second after the failure', async () => {
  const clock = new ManualClock()
  let attempts = 0
  const done = Promise.resolve()
  const subscriptions = new Subscriptions(
    () => ({
      subscribe: () => (++attempts === 1 ? Promise.reject(new Error('refused')) : done),
      unsubscribe: () => done,
      check: () => Promise.resolve(true),
      close: () => done,
    }),
    clock,
  )
  const isLive = () => subscriptions.add('channel', () => undefined).live
  expect(await isLive()).toBe(false)
  await clock.advance(999)
  expect([await isLive(), attempts]).toEqual([false, 1])
  await clock.advance(1)
  expect([await isLive(), attempts]).toEqual([true, 2])
})
