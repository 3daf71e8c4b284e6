/** Closing, as it looks from the work that goes on meanwhile. */
import { once } from 'node:events'
import { expect, it, vi } from 'vitest'
import { Holdfast, ManualClock } from '../../src/index.js'

it('permits of work that ends because its lease does are given back when closing is over', async () => {
  const holdfast = await Holdfast.connect('memory:closing permits')
  await using other = await Holdfast.connect('memory:closing permits')
  const work = holdfast.permitSemaphore('seats', { permits: 2 }).using(async ({ signal }) => {
    await once(signal, 'abort')
    await new Promise((resolve) => setTimeout(resolve, 5))
  })
  await vi.waitUntil(() => holdfast.stats().held === 1)
  const rejected = expect(work).rejects.toMatchObject({ reason: 'closed' })
  await holdfast.close({ drain: 20 })
  expect(await other.permitSemaphore('seats', { permits: 2 }).available()).toBe(2)
  await rejected
})

it('on a clock that stands still it does not wait for ever for work that ignores its signal', async () => {
  const clock = new ManualClock()
  const holdfast = await Holdfast.connect('memory:', { clock })
  const signals: AbortSignal[] = []
  void holdfast.lock('a').using(async ({ signal }) => {
    signals.push(signal)
    await new Promise(() => undefined)
  })
  await clock.advance(0)
  const closed = holdfast.close()
  await clock.advance(10_000)
  await closed
  expect(signals[0]?.aborted).toBe(true)
})

it('whoever closes once more because he is told of it waits for the same end', async () => {
  const holdfast = await Holdfast.connect('memory:')
  const lease = await holdfast.lock('a').acquire()
  const ends: string[] = []
  const told = once(holdfast.closing, 'abort').then(() => undefined)
  holdfast.closing.addEventListener('abort', () => {
    void holdfast.close().then(() => ends.push('told'))
  })
  const closed = holdfast.close().then(() => ends.push('first'))
  await told
  expect(ends).toEqual([])
  await expect(holdfast.lock('b').acquire({ signal: holdfast.closing })).rejects.toBe(holdfast.closing.reason)
  await lease.release()
  await closed
  await holdfast.close()
  expect(ends.sort()).toEqual(['first', 'told'])
})
