/** `release`, `close` and `countDown` are bound, so they can be passed as callbacks. */
import { Redis } from 'ioredis'
import { afterEach, expect, it } from 'vitest'
import { Holdfast } from '../../src/index.js'

const opened: Holdfast[] = []
afterEach(async () => {
  for (const holdfast of opened.splice(0)) await holdfast.close({ drain: 0 })
})

async function open(): Promise<Holdfast> {
  const holdfast = await Holdfast.connect('memory:')
  opened.push(holdfast)
  return holdfast
}

/** Takes a method off its object, as a program does that passes it on. */
function off(object: object, name: string): (...given: readonly unknown[]) => unknown {
  return Reflect.get(object, name) as () => unknown
}

it('release() of every lease gives it back', async () => {
  const holdfast = await open()
  const leases = [
    await holdfast.lock('a').acquire(),
    await holdfast.fencedLock('b').acquire(),
    await holdfast.readWriteLock('c').read.acquire(),
    await holdfast.multiLock([holdfast.lock('d'), holdfast.lock('e')]).acquire(),
    await holdfast.redLock('f', [holdfast]).acquire(),
    await holdfast.permitSemaphore('g', { permits: 1 }).acquire(),
    await holdfast.semaphore('h', { permits: 1 }).acquire(),
  ]
  for (const lease of leases) await Promise.resolve('work').finally(off(lease, 'release'))
  expect(holdfast.stats()).toMatchObject({ held: 0 })
})

it('countDown(), release() of a semaphore, and close() work, too', async () => {
  const holdfast = await open()
  const latch = holdfast.countDownLatch('parts')
  await latch.trySetCount(3)
  await Promise.all([1, 2].map(() => Promise.resolve().finally(off(latch, 'countDown'))))
  expect(await latch.getCount()).toBe(1)
  const semaphore = holdfast.semaphore('seats', { permits: 2 })
  await semaphore.drain()
  await off(semaphore, 'release')()
  expect(await semaphore.available()).toBe(1)
  const watch = holdfast.watch('data')
  await off(watch, 'close')()
  expect(watch.mode).toBe('ended')
  // As `process.once('SIGTERM', holdfast.close)` calls it.
  await off(holdfast, 'close')('SIGTERM', 15)
  expect(holdfast.closing.aborted).toBe(true)
})

it('a subclass that closes more than that still does', async () => {
  let told = false
  class Own extends Holdfast {
    override async close(): Promise<void> {
      told = true
      await super.close()
    }
  }
  const own = new Own(new Redis({ lazyConnect: true }))
  await off(own, 'close')()
  expect([told, own.closing.aborted]).toEqual([true, true])
})
