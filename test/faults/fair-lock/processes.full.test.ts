/** Fair lock queues shared by several processes, some of which are killed. */
import { describe, expect, test } from 'vitest'
import type { SimProcess } from '../../sim/core/process.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { SHORT_LEASE_MS } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'orders:42'
const QUEUE = `redisson_lock_queue:{${NAME}}`

const queued = async (fixture: RedisFixture): Promise<number> => Number(await fixture.command('LLEN', QUEUE))
const keys = async (fixture: RedisFixture): Promise<readonly string[]> => {
  const reply = await fixture.command('KEYS', '*')
  return Array.isArray(reply)
    ? reply.map(String).filter((key) => !key.startsWith('holdfast_process:') && !key.includes('unlock_latch'))
    : []
}

/** Starts a process and queues its waiters one by one. A waiter calls `work` with its index when it is served. */
async function queueWaiters(
  fixture: RedisFixture,
  count: number,
  fairLockWaitTimeout: number,
  work: (index: number) => unknown = () => undefined,
): Promise<SimProcess> {
  const before = await queued(fixture)
  const { process, holdfast } = fixture.spawn(`waiters behind ${before}`, { fairLockWaitTimeout })
  for (let index = 0; index < count; index++) {
    void process.run(() => holdfast.fairLock(NAME).using(() => work(index)))
    await eventually(async () => (await queued(fixture)) > before + index, 'the waiter is queued')
  }
  return process
}

test('fault 69: the fair lock queue entries of a killed process expire and leave no keys', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS })
  const lease = await holdfast.fairLock(NAME).acquire()
  const dying = await queueWaiters(fixture, 20, 40)
  dying.kill()
  const next = holdfast.fairLock(NAME).acquire()
  await lease.release()
  // Twenty entries of 40 ms each expire after the last TTL that their waiters saw.
  expect((await next).held).toBe(true)
  expect(await keys(fixture)).toEqual([NAME])
  await (await next).release()
  expect(await keys(fixture)).toEqual([])
})

test('fault 69: the next waiter gets a fair lock when the process at the head of the queue is killed', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS })
  const lease = await holdfast.fairLock(NAME).acquire()
  const dying = await queueWaiters(fixture, 1, 200)
  dying.kill()
  const next = holdfast.fairLock(NAME).acquire()
  await eventually(async () => (await queued(fixture)) === 2, 'the waiter is queued behind the dead one')
  await lease.release()
  expect((await next).held).toBe(true)
})

test('fault 69: a waiter gets a free fair lock without waiting for the queue entries of a killed process to expire', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const lease = await holdfast.fairLock(NAME).acquire()
  const dying = await queueWaiters(fixture, 3, 300_000)
  dying.kill()
  const next = holdfast.fairLock(NAME).acquire({ waitTime: 10_000 })
  await lease.release()
  expect((await next).held).toBe(true)
  expect(await queued(fixture)).toBe(0)
})

test.each([700, 3_000, 7_000])(
  'a killed holder delays a fair lock by at most 10 s beyond its lease when its own callers wait with waitTime %i',
  async (waitTime) => {
    await using fixture = await openFixture()
    const { process, holdfast } = fixture.spawn('holder', {})
    await process.run(() => holdfast.fairLock(NAME).acquire())
    for (let index = 0; index < 30; index++)
      void process.run(() => holdfast.fairLock(NAME).tryAcquire({ waitTime }))
    await eventually(async () => (await queued(fixture)) === 30, 'the waiters are queued')
    process.kill()
    expect(await fixture.holdfast().fairLock(NAME).tryAcquire({ waitTime: 40_000 })).not.toBeNull()
  },
)

test('a killed process delays a fair lock only once when its entries alternate with live ones', async () => {
  await using fixture = await openFixture()
  const lease = await fixture.holdfast().fairLock(NAME).acquire()
  const dying = fixture.spawn('dying', {})
  const live = fixture.holdfast().fairLock(NAME)
  const served: number[] = []
  const calls = []
  for (let index = 0; index < 6; index++) {
    void dying.process.run(() => dying.holdfast.fairLock(NAME).acquire())
    await eventually(async () => (await queued(fixture)) === 2 * index + 1, 'the dying waiter is queued')
    calls.push(live.tryUsing({ waitTime: 12_000 }, () => served.push(index)))
    await eventually(async () => (await queued(fixture)) === 2 * index + 2, 'the live waiter is queued')
  }
  dying.process.kill()
  await lease.release()
  await Promise.all(calls)
  expect(served).toEqual([0, 1, 2, 3, 4, 5])
  expect(await keys(fixture)).toEqual([])
})

test('skipping a dead fair lock waiter wakes the next one before its poll', async () => {
  await using fixture = await openFixture()
  const lease = await fixture.holdfast().fairLock(NAME).acquire()
  const dying = await queueWaiters(fixture, 1, 300_000)
  dying.kill()
  await lease.release()
  // The waiter sends the skip at its first poll, after 5 s, and would poll again after 10 s.
  const next = fixture.holdfast().fairLock(NAME)
  expect((await next.acquire({ signal: AbortSignal.timeout(7_000) })).held).toBe(true)
})

test('skipping an abandoned fair lock entry keeps the subscribed waiters of its process, and other processes', async () => {
  await using fixture = await openFixture()
  await fixture.holdfast().fairLock(NAME).acquire()
  await queueWaiters(fixture, 2, 300_000, () => new Promise(() => undefined))
  const [first, second] = (await fixture.command('LRANGE', QUEUE, '0', '-1')) as [string, string]
  const abandoned = `${first.split(':')[0]}:1`
  await fixture.command('LPUSH', QUEUE, abandoned)
  await fixture.command('RPUSH', QUEUE, 'polling:1')
  const deadline = String(Date.now() + 300_000)
  await fixture.command('ZADD', `redisson_lock_timeout:{${NAME}}`, deadline, abandoned, deadline, 'polling:1')
  await fixture.command('DEL', NAME)
  await fixture.holdfast().fairLock(NAME).tryAcquire({ waitTime: 12_000 })
  expect(await fixture.command('HKEYS', NAME)).toEqual([first])
  expect((await fixture.command('LRANGE', QUEUE, '0', '1')) as string[]).toEqual([second, 'polling:1'])
})

describe('fair lock order', () => {
  test('serves waiters from several processes in arrival order', async () => {
    await using fixture = await openFixture()
    const lease = await fixture.holdfast().fairLock(NAME).acquire()
    const served: string[] = []
    for (const [name, count] of Object.entries({ a: 3, b: 2, c: 4 }))
      await queueWaiters(fixture, count, 300_000, (index) => served.push(`${name}${index}`))
    await lease.release()
    await eventually(() => served.length === 9, 'all are served')
    expect(served).toEqual(['a0', 'a1', 'a2', 'b0', 'b1', 'c0', 'c1', 'c2', 'c3'])
  })
})
