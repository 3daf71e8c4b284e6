/** A client from `connect()` is replaced when its link dies without a reset, and kept when the server is only slow. */
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { describe, expect, onTestFinished, test } from 'vitest'
import { collectEvents } from '../../../contract/events.ts'
import { simulateRedis, startForSuite } from '../../../contract/servers.ts'
import { currentSimulation } from '../../../sim/core/simulation.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy, type Proxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'
import { connectForTest, openConnections, silence } from './connect-with.ts'

const server = startForSuite(startRedis)
simulateRedis(() => ({ primaries: [server()] }))

async function openProxy(): Promise<Proxy> {
  const proxy = await startProxy({ port: server().port })
  onTestFinished(() => proxy.close())
  return proxy
}

describe('a client from connect()', () => {
  test('serves the first call each time that its idle link has been dropped', async () => {
    const holdfast = await connectForTest(server().url, { commandTimeout: 20_000 })
    const lock = holdfast.lock('job')
    await lock.using(() => undefined)
    const diagnoses = collectEvents('holdfast:diagnosis', '')
    for (const waitTime of [5_000, 0, 5_000, 5_000, 5_000]) {
      silence(openConnections())
      expect(await lock.using({ waitTime }, () => 'ran')).toBe('ran')
    }
    expect(diagnoses.map(({ kind }) => kind)).toEqual(Array(5).fill('link-silent'))
    expect(openConnections()).toHaveLength(1)
    await holdfast.close()
    expect(openConnections()).toEqual([])
  })

  test.each([
    ['WRONGPASS', ['ACL', 'SETUSER', 'app', 'resetpass', '>new']],
    ['max number of clients', ['CONFIG', 'SET', 'maxclients', 1]],
  ])('says why it was not replaced: %s', async (reason, command) => {
    await using own = await startRedis()
    await own.send('ACL', 'SETUSER', 'app', 'on', '>old-secret', '~*', '&*', '+@all')
    const lock = (await connectForTest(`redis://app:old-secret@127.0.0.1:${own.port}`)).lock('job')
    await lock.using(() => undefined)
    silence(openConnections())
    await own.send(...command)
    for (const waitTime of [0, 7_000, 0]) {
      const error = await lock.acquire({ waitTime }).catch((error: unknown) => error)
      expect(String(error)).toContain(reason)
      expect(inspect(error, { depth: 10 })).not.toContain('old-secret')
    }
  })

  test('keeps its leases, and wakes its waiters by message, after all links have died', async () => {
    const holder = currentSimulation().spawn('holder')
    const other = await holder.run(() => connectForTest(server().url))
    const awaited = await holder.run(() => other.lock('awaited').acquire())
    const holdfast = await connectForTest(server().url)
    const held = await holdfast.lock('held').acquire()
    const waiting = holdfast.lock('awaited').acquire({ pollInterval: 25_000 })
    await sleep(100)
    silence(openConnections())
    await sleep(41_000)
    expect(held.held).toBe(true)
    await holder.run(() => awaited.release())
    expect(await Promise.race([waiting, sleep(100)])).toMatchObject({ held: true })
    expect(await held.release()).toBe('released')
  })

  test('serves a waiter after only the idle link for messages has been dropped', async () => {
    const lock = (await connectForTest(server().url)).lock('job')
    const holder = currentSimulation().spawn('holder')
    const other = await holder.run(() => connectForTest(server().url))
    const waitForOtherHolder = async () => {
      const lease = await holder.run(() => other.lock('job').acquire())
      const call = lock.using({ waitTime: 5_000 }, () => 'ran')
      await sleep(200)
      await holder.run(() => lease.release())
      return call
    }
    await waitForOtherHolder()
    await sleep(1_000)
    silence(openConnections().slice(1))
    expect(await waitForOtherHolder()).toBe('ran')
  })

  test('recovers if the link dies during the handshake after a reset', async () => {
    const proxy = await openProxy()
    const lock = (await connectForTest(proxy.url)).lock('job')
    proxy.blackHole()
    proxy.cutAll()
    await eventually(() => proxy.accepted === 2, 'the client has reconnected')
    await proxy.pass()
    expect(await lock.using({ waitTime: 5_000 }, () => 'ran')).toBe('ran')
  })

  test.each([
    [2_000, 3_000],
    [12_000, 60_000],
  ])('stays on its connection if every reply takes %i ms', async (delayMs, commandTimeout) => {
    const proxy = await openProxy()
    const lock = (await connectForTest(proxy.url, { commandTimeout })).lock('job')
    await lock.using(() => undefined)
    proxy.delayReplies(delayMs)
    for (let round = 0; round < 2; round++) await lock.using(() => undefined)
    const { accepted } = proxy
    for (let round = 0; round < 10; round++) await lock.using(() => undefined)
    expect(accepted).toBeLessThan(6)
    expect(proxy.accepted).toBe(accepted)
    const scripts = proxy.requests.filter(({ name }) => name === 'EVALSHA')
    expect(new Set(scripts.map(({ connection }) => connection))).toEqual(new Set([1]))
    expect(proxy.connections).toBe(1)
  })

  test('applies a command once, although the old link delivers it after the retry', async () => {
    const holdfast = await connectForTest(server().url)
    const [lock, semaphore] = [holdfast.lock('job'), holdfast.semaphore('pool', { permits: 3 })]
    const latch = holdfast.countDownLatch('latch')
    const work = () =>
      Promise.all([lock.using(() => undefined), semaphore.using(() => undefined), latch.countDown()])
    await latch.trySetCount(5)
    await work()
    const oldLinks = openConnections()
    silence(oldLinks, 4_000)
    await work()
    expect(openConnections()).not.toEqual(oldLinks)
    await sleep(5_000)
    expect(await lock.isLocked()).toBe(false)
    expect(await semaphore.available()).toBe(3)
    expect(await latch.getCount()).toBe(3)
  })
})

test('a call succeeds if only its script is slow, on new connections too', async () => {
  const proxy = await openProxy()
  const lock = (await connectForTest(proxy.url)).lock('job')
  await lock.using(() => undefined)
  proxy.delayReplies(2_500, 'EVALSHA')
  for (let round = 0; round < 10; round++) await lock.using({ waitTime: 10_000 }, () => undefined)
  expect(proxy.accepted).toBeLessThan(7)
})

test('a grant whose reply was lost is undone if the server refuses the resent acquire', async () => {
  const proxy = await openProxy()
  const lock = (await connectForTest(proxy.url)).lock('job')
  await lock.using(() => undefined)
  proxy.loseReplies((reply) => reply.connection === 1)
  const failure = lock.tryAcquire().catch((error: unknown) => error)
  await sleep(100)
  expect(await server().send('EXISTS', 'job')).toBe(1)
  await server().send('CONFIG', 'SET', 'min-replicas-to-write', 1)
  const error = await failure
  await server().send('CONFIG', 'SET', 'min-replicas-to-write', 0)
  expect(error).toMatchObject({
    outcome: 'unknown',
    message: expect.stringContaining('NOREPLICAS') as string,
  })
  await sleep(3_000)
  expect(await server().send('EXISTS', 'job')).toBe(0)
})

test('the client is kept while the server pauses writes', async () => {
  const lock = (await connectForTest(server().url)).lock('job')
  await lock.using(() => undefined)
  const [link] = openConnections()
  await server().send('CLIENT', 'PAUSE', 2_500, 'WRITE')
  const call = lock.using(() => 'ran')
  await sleep(2_400)
  expect(openConnections()).toContain(link)
  expect(await call).toBe('ran')
})

test('close() ends an attempt to connect a second client', async () => {
  const proxy = await openProxy()
  const holdfast = await connectForTest(proxy.url)
  proxy.blackHole()
  holdfast
    .lock('job')
    .isLocked()
    .catch(() => undefined)
  await eventually(() => proxy.accepted === 2, 'a second client connects')
  await holdfast.close({ drain: 0 })
  await sleep(100)
  expect(proxy.connections).toBe(0)
  const { accepted } = proxy
  await sleep(60_000)
  expect(proxy.accepted).toBe(accepted)
})
