/** Channels over links that come and go. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import {
  Subscriber,
  type SubscriberConnectionHandlers,
} from '../../../../src/engine/subscriptions/subscriber.js'

it('tells of an outage also where nobody wanted anything while the one before ended', async () => {
  const news: string[] = []
  let [up, drop] = [true, (): void => undefined]
  const open = (handlers: SubscriberConnectionHandlers) => {
    drop = () => {
      handlers.onDrop(new Error('cut'))
    }
    const done = Promise.resolve()
    const refused = sleep(150).then(() => Promise.reject(new Error('ECONNREFUSED')))
    refused.catch(() => undefined)
    return {
      ready: up ? done : refused,
      subscribe: () => done,
      unsubscribe: () => done,
      ping: () => done,
      close: () => undefined,
    }
  }
  const subscriber = new Subscriber(
    open,
    {
      onMessage: () => undefined,
      onDown: () => news.push('down'),
      onResync: () => news.push('resync'),
    },
    { isRefusal: () => false, wrap: () => new Error('refused'), closed: () => new Error('closed') },
  )
  await subscriber.subscribe('a')
  up = false
  drop()
  // The next link is being opened, in vain.
  await sleep(120)
  await subscriber.unsubscribe('a')
  await sleep(300)
  up = true
  await subscriber.subscribe('b')
  drop()
  expect(news).toEqual(['down', 'down'])
  await subscriber.close()
})
