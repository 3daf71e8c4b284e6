/** What listeners are told when their link comes back, and the server refuses one of its channels. */
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../../src/util/clock.js'
import type { ChannelKind } from '../../../../src/engine/subscriptions/subscriber-adapter.js'
import { Subscriptions } from '../../../../src/engine/subscriptions/subscriptions.js'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { eventually } from '../../../support/eventually.js'
import { startRedis } from '../../../support/server.js'
import { IOREDIS_6, NODE_REDIS_6, open, VALKEY_GLIDE_2 } from './variants.js'

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'over $name, only the listeners of a refused channel go on polling',
  async (variant) => {
    await using server = await startRedis()
    const allow = (...rules: readonly string[]) => server.send('ACL', 'SETUSER', 'app', ...rules)
    await allow('on', '>secret', '~*', '&*', '+@all')
    const client = await open(variant, server.port, { username: 'app', password: 'secret' })
    const port = createAdapter(client.raw)
    const subscriptions = new Subscriptions((events) => port.createSubscriber(events, false), systemClock)
    onTestFinished(async () => {
      await subscriptions.close()
      await port.close()
      client.destroy()
    })
    const listen = async (name: string, kind?: ChannelKind): Promise<readonly string[]> => {
      const hints: string[] = []
      await subscriptions.add(name, (hint) => hints.push(hint), kind).live
      return hints
    }
    const [refused, channel, pattern] = [await listen('a'), await listen('b'), await listen('c*', 'pattern')]

    // The server closes links whose user may no longer listen to what they listen to.
    await allow('resetchannels', '&b', '&c*')
    await eventually(() => channel.includes('resync'), 'the others are told that they hear again')
    await server.send('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(() => channel.length >= 4, 'they are told of the next outage, too')
    expect(channel).toEqual(['down', 'resync', 'down', 'resync'])
    expect(pattern).toEqual(channel)
    expect(refused).toEqual(['down', 'down'])

    await allow('&a')
    await eventually(() => refused.includes('resync'), 'the refused one is back')
  },
)
