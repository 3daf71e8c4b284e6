import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'
import { expectToEndAfter } from './idle-process.ts'

test('every kind of work keeps the process alive, and the idle instance lets it end', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  // These replies outlast a check for work.
  proxy.delayReplies(300, ({ name }) => ['SCAN', 'SUBSCRIBE', 'CONFIG'].includes(name))
  await server.send('CONFIG', 'SET', 'notify-keyspace-events', 'KA')
  const steps = [
    'scan',
    'lease',
    'permit',
    'term',
    'waiter',
    'lostCallback',
    'watch',
    'observer',
    'unreferencedWatch',
  ]
  await expectToEndAfter({ url: proxy.url, steps })
}, 120_000)

test('the process stays alive while a release is retried in the background', async () => {
  await using server = await startRedis()
  const requireReplicas = (count: number) => server.send('CONFIG', 'SET', 'min-replicas-to-write', count)
  let outage: Promise<unknown> | undefined
  await expectToEndAfter({ url: server.url, steps: ['release'] }, async () => {
    await requireReplicas(1)
    outage = sleep(3_000).then(() => requireReplicas(0))
  })
  await outage
  expect(await server.send('EXISTS', 'release')).toBe(0)
}, 120_000)

test('the process ends after ioredis has reconnected', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  await expectToEndAfter({ url: proxy.url, steps: ['lease', 'input'] }, async () => {
    proxy.cutAll()
    await eventually(() => proxy.connections === 1, 'the client has reconnected')
  })
}, 120_000)

test('the process ends while ioredis tries to reconnect', async () => {
  await using server = await startRedis()
  await expectToEndAfter({ url: server.url, steps: ['lease', 'input'] }, () => server.kill())
}, 120_000)
