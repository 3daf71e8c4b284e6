/** Read locks and permits on ZooKeeper, which have several holders at once. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { openFixture, SHORT_SESSION, type ZookeeperFixture } from './fixture.ts'

let fixture: ZookeeperFixture
beforeAll(async () => {
  fixture = await openFixture()
})
afterAll(() => fixture[Symbol.asyncDispose]())

test.concurrent('fault 150: a waiting writer stays blocked when the holder downgrades to a read lock', async () => {
  const [holdfast, next] = [await fixture.holdfast(), await fixture.holdfast()]
  const { read, write } = holdfast.readWriteLock('150')
  const writing = await write.acquire()
  let entered = false
  const waiting = next.readWriteLock('150').write.acquire()
  void waiting.then(() => (entered = true))
  await fixture.untilNodes('150', 2)
  const reading = await writing.run(() => read.acquire())
  await writing.release()
  await fixture.untilNodes('150', 2)
  expect(await next.readWriteLock('150').write.isLocked()).toBe(false)
  expect([reading.held, entered]).toEqual([true, false])
  await reading.release()
  expect((await waiting).held).toBe(true)
})

test.concurrent('fault 151: a reader whose node is deleted loses its lease, and other readers keep theirs', async () => {
  const [holdfast, next] = [await fixture.holdfast(SHORT_SESSION), await fixture.holdfast(SHORT_SESSION)]
  const lost = await holdfast.readWriteLock('151').read.acquire()
  const [node = ''] = await fixture.nodes('151')
  const kept = await next.readWriteLock('151').read.acquire()
  await fixture.other.delete(`/151/${node}`)
  await eventually(() => lost.signal.aborted, 'the reader is notified')
  expect(lost.signal.reason).toMatchObject({ reason: 'stolen' })
  expect(kept.held).toBe(true)
})

test.concurrent('fault 152: a permit acquire whose reply is lost finds its nodes and creates no extra ones', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const semaphore = holdfast.permitSemaphore('152', { permits: 3 })
  await (await semaphore.acquire()).release()
  const answer = cable.holdReply(/152\/leases\/_c_/)
  const acquiring = semaphore.acquire(2)
  await answer.reached
  await fixture.untilNodes('152/leases', 2)
  cable.cutClients()
  const lease = await acquiring
  expect([lease.held, (await fixture.nodes('152/leases')).length]).toEqual([true, 2])
  await lease.release()
  expect(await fixture.nodes('152/leases')).toEqual([])
})

test.concurrent('fault 152: a permit acquire still finds its nodes after two consecutive replies are lost', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const semaphore = holdfast.permitSemaphore('152-twice', { permits: 3 })
  await (await semaphore.acquire()).release()
  const answer = cable.holdReply(/152-twice\/leases\/_c_/)
  const acquiring = semaphore.acquire()
  await answer.reached
  await fixture.untilNodes('152-twice/leases', 1)
  const lookup = cable.holdReply(/152-twice\/leases/)
  cable.cutClients()
  await lookup.reached
  cable.cutClients()
  expect(await (await acquiring).release()).toBe('released')
  expect(await fixture.nodes('152-twice/leases')).toEqual([])
})

test.concurrent('fault 152: a permit acquire that times out without a reply leaves no nodes', async () => {
  const { holdfast, cable } = await fixture.proxied({ commandTimeout: 500 })
  const semaphore = holdfast.permitSemaphore('152-given-up', { permits: 3 })
  await (await semaphore.acquire()).release()
  const answer = cable.holdReply(/152-given-up\/leases\/_c_/)
  const attempt = semaphore.tryAcquire(2)
  await answer.reached
  await expect(attempt).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  answer.release()
  await fixture.untilNodes('152-given-up/leases', 0)
})

test.concurrent('fault 152: a permit waiter whose first reply arrives after the timeout still acquires, and leaves no extra nodes', async () => {
  const { holdfast, cable } = await fixture.proxied({ commandTimeout: 500 })
  const first = await (await fixture.holdfast()).permitSemaphore('152-late', { permits: 1 }).acquire()
  const semaphore = holdfast.permitSemaphore('152-late', { permits: 1 })
  const answer = cable.holdReply(/152-late\/leases/)
  const waiting = semaphore.acquire()
  await answer.reached
  // The next attempt queues behind this one, which will find no free permit.
  await sleep(1_000)
  await first.release()
  answer.release()
  const lease = await waiting
  expect(await lease.release()).toBe('released')
  expect(await fixture.nodes('152-late/leases')).toEqual([])
})

test.concurrent('fault 152: the permits of a partitioned client become available after its lease is lost', async () => {
  const { holdfast, cable } = await fixture.proxied(SHORT_SESSION)
  const semaphore = (await fixture.holdfast()).permitSemaphore('152 cut', { permits: 1 })
  const { signal } = await holdfast.permitSemaphore('152 cut', { permits: 1 }).acquire()
  cable.sever()
  const next = await semaphore.acquire()
  expect([signal.aborted, next.held]).toEqual([true, true])
})
