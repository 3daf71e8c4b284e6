/** Tests that the copies of an ioredis Sentinel client leave no socket to a Sentinel that keeps the process alive. */
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { eventually } from '../../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const host = '127.0.0.1'
const NO_EVENTS = { onMessage: () => undefined, onResync: () => undefined, onDown: () => undefined }

let primary: RedisServer
let sentinel: RedisServer
beforeAll(async () => {
  primary = await startRedis()
  sentinel = await startRedis({ sentinel: [`sentinel monitor main ${host} ${primary.port} 1`] })
})
afterAll(() => Promise.all([sentinel.stop(), primary.stop()]))

/** The client itself never connects, so every socket is a copy's. */
function subscriberWith(options: { failoverDetector?: boolean }) {
  const sentinels = [{ host, port: sentinel.port }]
  const client = new Redis({ sentinels, name: 'main', lazyConnect: true, ...options })
  const subscriber = createAdapter(client).createSubscriber(NO_EVENTS, false)
  onTestFinished(() => subscriber.close())
  return subscriber
}

/** Counts the sockets that keep the process alive. */
const sockets = (): number =>
  process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length

test('a copy has no failover detector', async () => {
  const before = sockets()
  await subscriberWith({ failoverDetector: true }).subscribe('channel')
  await eventually(() => sockets() <= before, 'the copy has left the Sentinel')
  expect(await sentinel.send('CLIENT', 'LIST', 'TYPE', 'pubsub')).toBe('')
})

test('a closed copy gives up on a frozen Sentinel', { timeout: 60_000 }, async () => {
  const before = sockets()
  sentinel.pause()
  onTestFinished(() => sentinel.resume())
  const subscriber = subscriberWith({})
  subscriber.subscribe('channel').catch(() => undefined)
  await eventually(() => sockets() > before, 'the copy asks the Sentinel')
  await subscriber.close()
  await eventually(() => sockets() <= before, 'the copy has left the Sentinel', 30_000)
})
