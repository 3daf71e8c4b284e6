/** Commit c80bc81 knows nothing of reservations, and shares a semaphore with waiters that make them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { libraryOf, CURRENT } from '../../compat/releases/libraries.js'
import { ServerStore } from '../../compat/releases/stores.js'
import { startZookeeper } from '../../support/zookeeper/server.js'

const store = new ServerStore('zookeeper', startZookeeper)
const release = await libraryOf('c80bc81')

test("the earlier Holdfast release (commit c80bc81) ignores a waiter's reservation node, and still counts permits correctly", async () => {
  const open = async (library: typeof CURRENT) =>
    (await store.holdfast(library)).permitSemaphore('reserved', { permits: 3 })
  const [old, large, small] = [await open(release), await open(CURRENT), await open(CURRENT)]
  const held = await old.acquire()
  const waiting = large.acquire(3)
  for (let overtaken = 0; ; overtaken++) {
    expect(overtaken).toBeLessThan(100)
    const lease = await small.tryAcquire()
    if (lease === null) break
    await sleep(100)
    await lease.release()
  }
  expect([await old.available(), await old.acquired()]).toEqual([2, 1])
  const more = await old.tryAcquire(2)
  expect(more).not.toBeNull()
  expect(await old.tryAcquire()).toBeNull()
  await Promise.all([held.release(), more?.release()])
  const all = await waiting
  expect(await old.tryAcquire()).toBeNull()
  await all.release()
  expect(await old.tryAcquire(3)).not.toBeNull()
})
