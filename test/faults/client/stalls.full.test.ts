/** Node runs timers before it reads sockets, so a stall of the event loop must not be blamed on the server. */
import { describe, expect, test, vi } from 'vitest'
import { connect, RedisGuard, type Holdfast } from '../../../src/index.ts'
import { currentSimulation } from '../../sim/core/simulation.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { startProxy } from '../../support/proxy.ts'
import { openFixture } from '../support/fixture.ts'
import { openServers } from '../support/servers.ts'

const NAME = 'orders:42'

/** Blocks the event loop for longer than any timeout, once the call has set its timers. */
async function stallDuring<T>(call: Promise<T>): Promise<T> {
  await new Promise((resolve) => process.nextTick(resolve))
  currentSimulation().block(5_000)
  return call
}

describe('a stall that outlasts the timeout', () => {
  simulateEachTest()

  test('does not fail a write of RedisGuard', async () => {
    await using fixture = await openFixture()
    const value = new RedisGuard(fixture.ioredis()).value('report')
    await value.write(1, 'first')
    await stallDuring(value.write(2, 'second'))
    expect(await value.read(2)).toBe('second')
  })

  test.for([400, 600])('does not fail callers that wait for %i ms behind another one', async (waitTime) => {
    await using fixture = await openFixture()
    const [holder, holdfast] = [fixture.holdfast(), fixture.holdfast()]
    const objectsOf = (instance: Holdfast) => [
      instance.lock(NAME),
      instance.multiLock([instance.lock('a'), instance.lock('b')]),
      instance.permitSemaphore('permits', { permits: 1 }),
    ]
    for (const object of objectsOf(holder)) await object.acquire()
    for (const object of objectsOf(holdfast)) {
      await object.tryAcquire({ waitTime })
      const calls = Promise.all([1, 2, 3].map(() => object.tryAcquire({ waitTime })))
      expect(await stallDuring(calls)).toEqual([null, null, null])
    }
    const latch = holdfast.countDownLatch('latch')
    await latch.trySetCount(1)
    await latch.tryWait({ waitTime })
    expect(await stallDuring(latch.tryWait({ waitTime }))).toBe(false)
  })

  test('does not fail connect()', async () => {
    await using fixture = await openFixture()
    using proxy = await startProxy({ port: fixture.port })
    proxy.delayReplies(200)
    const connecting = connect(`redis://127.0.0.1:${proxy.port}`)
    await eventually(() => proxy.accepted > 0, 'the client connects')
    currentSimulation().block(11_000)
    await using holdfast = await connecting
    expect(await holdfast.lock(NAME).isLocked()).toBe(false)
  })

  test('does not make connect() warn of a slow server', async () => {
    using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    await using fixture = await openFixture()
    using proxy = await startProxy({ port: fixture.port })
    proxy.delayReplies(200)
    const connecting = connect(`redis://127.0.0.1:${proxy.port}`)
    currentSimulation().block(4_000)
    await (await connecting).close()
    expect(emitWarning).not.toHaveBeenCalled()
  })

  test('does not fail an attempt of a red lock', async () => {
    await using servers = await openServers(3)
    const lock = await servers.redLock(NAME)
    await (await lock.acquire()).release()
    await using lease = await stallDuring(lock.tryAcquire())
    expect(lease?.held).toBe(true)
    expect(lease?.remaining).toBeLessThan(25_000)
  })
})
