/** The watches of latches and semaphores, and their requests that are delayed, abandoned or cut off. */
import { expect, test } from 'vitest'
import { abandon, newDelivery, type WakeNotification } from '../../../../src/engine/engine.ts'
import { ManualClock } from '../../../../src/index.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { openFixture } from './fixture.ts'

const HOUR_MS = 3_600_000
const fixture = startForSuite(openFixture)

/** Returns a latch with a count of 5 behind a proxy, and a count-down that is neither retried nor undone. */
async function proxiedLatch(name: string) {
  const { holdfast, cable } = await fixture().proxied({ identity: false })
  const latch = holdfast.countDownLatch(name)
  await latch.trySetCount(5)
  const countDown = (request: string, delivery = newDelivery()) =>
    engineOf(holdfast).execute({ op: 'latch.countDown', name, request, requestMs: HOUR_MS }, delivery)
  return { holdfast, cable, latch, countDown }
}

test('a finished latch opens although its round has gone with the session of its finisher', async () => {
  const { holdfast, cable } = await fixture().proxied({ identity: false })
  const [first, second] = [await fixture().holdfast(), await fixture().holdfast()]
  await first.countDownLatch('finished').trySetCount(1)
  const wait = holdfast.countDownLatch('finished').wait()
  await expect.poll(async () => (await fixture().watchers('finished')).size).toBe(1)
  const read = cable.holdRequest(/finished/)
  await first.countDownLatch('finished').countDown()
  await first.close()
  await second.countDownLatch('finished').countDown()
  read.release()
  await expect(wait).resolves.toBeUndefined()
})

test('a count-down that is abandoned before its write is left out of its batch', async () => {
  const { latch, countDown } = await proxiedLatch('abandoned')
  const delivery = newDelivery()
  const results = Promise.allSettled([countDown('first'), countDown('second', delivery), countDown('third')])
  abandon(delivery)
  expect((await results)[1]).toMatchObject({ reason: { outcome: 'not-applied' } })
  expect(await latch.getCount()).toBe(3)
})

test('each count-down of a write whose reply is lost counts as sent, and has an unknown outcome', async () => {
  const { cable, latch, countDown } = await proxiedLatch('lost')
  const reply = cable.holdReply(/second/)
  const [second, third] = [newDelivery(), newDelivery()]
  const results = Promise.allSettled([
    countDown('first'),
    countDown('second', second),
    countDown('third', third),
  ])
  await reply.reached
  await expect
    .poll(async () => String((await fixture().other.getData('/lost/latch')).data))
    .toContain('third')
  expect([second.sends, third.sends]).toEqual([1, 1])
  cable.cutClients()
  const unknown = { reason: { outcome: 'unknown' } }
  expect(await results).toMatchObject([{ value: { left: 4 } }, unknown, unknown])
  expect(await latch.getCount()).toBe(2)
})

test('a failed read rejects its count-down, and does not block the next', async () => {
  const { cable, countDown } = await proxiedLatch('unread')
  const read = cable.holdRequest(/unread/)
  const result = countDown('first')
  await read.reached
  cable.cutClients()
  await expect(result).rejects.toMatchObject({ kind: 'unavailable' })
  expect(await countDown('second')).toMatchObject({ left: 4 })
})

test('simultaneous count-downs of two latches each change their own', async () => {
  const { holdfast, latch } = await proxiedLatch('one')
  const other = holdfast.countDownLatch('other')
  await other.trySetCount(2)
  await Promise.all([latch.countDown(), other.countDown()])
  expect([await latch.getCount(), await other.getCount()]).toEqual([4, 1])
})

test('a latch that was missing at the first read is watched from the next, and outlives its setter', async () => {
  const [waiter, setter] = [await fixture().holdfast(), await fixture().holdfast()]
  const received: WakeNotification[] = []
  engineOf(waiter).subscribe({ family: 'latch', name: 'watched' }, (each) => received.push(each))
  const latch = waiter.countDownLatch('watched')
  expect(await latch.getCount()).toBe(0)
  await setter.countDownLatch('watched').trySetCount(2)
  expect(await latch.getCount()).toBe(2)
  await setter.countDownLatch('watched').countDown()
  await setter.close()
  // The server delivers a watch before any reply that shows the change.
  expect(await latch.getCount()).toBe(1)
  expect(received).toContain('all')
})

test("a change of a semaphore's total wakes the waiters of another instance", async () => {
  const [waiter, setter] = [await fixture().holdfast(), await fixture().holdfast()]
  await setter.permitSemaphore('raised').trySet(1)
  const received: WakeNotification[] = []
  engineOf(waiter).subscribe({ family: 'semaphore', name: 'raised' }, (each) => received.push(each))
  expect(await waiter.permitSemaphore('raised').available()).toBe(1)
  await setter.permitSemaphore('raised').add(1)
  expect(await waiter.permitSemaphore('raised').available()).toBe(2)
  expect(received).toContain('one')
})

test('a new lease time of a permit applies, unless its caller gives up before the reply', async () => {
  const { holdfast, cable } = await fixture().proxied()
  const [engine, name] = [engineOf(holdfast), 'updated']
  const { owner: id } = await holdfast
    .permitSemaphore(name, { permits: 1 })
    .acquire({ leaseTime: 3 * HOUR_MS })
  const update = (leaseMs: number, delivery = newDelivery()) =>
    engine.execute({ op: 'permits.update', name, id, leaseMs, request: String(leaseMs) }, delivery)
  expect(await update(2 * HOUR_MS)).toEqual({ outcome: 'updated' })
  const [reply, delivery] = [cable.holdReply(/updated/), newDelivery()]
  const result = update(HOUR_MS, delivery)
  await reply.reached
  abandon(delivery)
  reply.release()
  await expect(result).rejects.toMatchObject({ outcome: 'not-applied' })
  const ttl = await engine.execute({ op: 'permits.ttl', name, id }, newDelivery())
  expect('ttlMs' in ttl && Math.round(ttl.ttlMs / HOUR_MS)).toBe(2)
})

test.each([
  { name: 'paused', total: 0, isGranted: false },
  { name: 'lowered-to-the-held', total: 1, isGranted: false },
  { name: 'lowered-with-room', total: 2, isGranted: true },
  { name: 'deleted', total: undefined, isGranted: true },
])('an acquire obeys a total that changes before its permit is created: $name', async (row) => {
  const { name, total, isGranted } = row
  const { holdfast, cable } = await fixture().proxied()
  const operator = (await fixture().holdfast()).permitSemaphore(name)
  await operator.set(3)
  await operator.acquire()
  const create = cable.holdRequest(/-lease-/)
  const call = holdfast.permitSemaphore(name, { permits: 5 }).tryAcquire()
  await create.reached
  await (total === undefined ? operator.delete() : operator.set(total))
  create.release()
  expect((await call) !== null).toBe(isGranted)
  expect([await operator.total(), await operator.acquired()]).toEqual([total ?? 5, isGranted ? 2 : 1])
})

test('a waiter that is late for a finish just before the expiry succeeds, although the finisher has exited', async () => {
  const clock = new ManualClock(Date.now())
  const { holdfast, cable } = await fixture().proxied({ clock, identity: false })
  const finisher = await fixture().holdfast({ clock, identity: false })
  const latch = holdfast.countDownLatch('finished late')
  await latch.trySetCount(1, { ttl: 500 })
  const wait = latch.wait()
  // Each round trip lets one of the waiter's first reads end.
  for (let i = 0; i < 4; i++) await latch.getCount()
  const read = cable.holdRequest(/finished/)
  await finisher.countDownLatch(latch.name).countDown()
  await finisher.close()
  await read.reached
  await clock.advance(600)
  read.release()
  await expect(wait).resolves.toBeUndefined()
})
