/** Tests the notifications after a reconnect at which the server refuses one of the channels. */
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../../src/util/clock.ts'
import type { ChannelKind } from '../../../../src/engine/subscriptions/subscriber-adapter.ts'
import { Subscriptions } from '../../../../src/engine/subscriptions/subscriptions.ts'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { eventually } from '../../../support/eventually.ts'
import { startRedis } from '../../../support/server.ts'
import { IOREDIS_6, NODE_REDIS_6, open, VALKEY_GLIDE_2 } from './variants.ts'

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'when the ACL denies one channel after a reconnect, the listeners of the other channels recover ($name)',
  async (variant) => {
    await using server = await startRedis()
    const allow = (...rules: readonly string[]) => server.send('ACL', 'SETUSER', 'app', ...rules)
    await allow('on', '>secret', '~*', '&*', '+@all')
    const client = await open(variant, server.port, { username: 'app', password: 'secret' })
    const adapter = createAdapter(client.raw)
    const subscriptions = new Subscriptions((events) => adapter.createSubscriber(events, false), systemClock)
    onTestFinished(async () => {
      await subscriptions.close()
      await adapter.close()
      client.destroy()
    })
    const listen = async (name: string, kind?: ChannelKind): Promise<readonly string[]> => {
      const notifications: string[] = []
      await subscriptions.add(name, (notification) => notifications.push(notification), kind).live
      return notifications
    }
    const [refused, channel, pattern] = [await listen('a'), await listen('b'), await listen('c*', 'pattern')]

    // The server closes connections that are subscribed to a channel that their user has lost.
    await allow('resetchannels', '&b', '&c*')
    await eventually(() => channel.includes('resync'), 'the allowed channel is resubscribed')
    await server.send('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await eventually(() => channel.length >= 4, 'the second outage is reported')
    expect(channel).toEqual(['down', 'resync', 'down', 'resync'])
    expect(pattern).toEqual(channel)
    expect(refused).toEqual(['down', 'down'])

    await allow('&a')
    await eventually(() => refused.includes('resync'), 'the refused channel is resubscribed')
  },
)
