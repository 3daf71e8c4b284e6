/** Fair lock queues shared by several processes, some of which are killed. */
import { describe, expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { Child } from '../child.js'
import { openFixture, type RedisFixture } from '../support/fixture.js'
import { SHORT_LEASE_MS } from '../support/helpers.js'

const NAME = 'orders:42'
const QUEUE = `redisson_lock_queue:{${NAME}}`

const queued = async (fixture: RedisFixture): Promise<number> => Number(await fixture.command('LLEN', QUEUE))
const keys = async (fixture: RedisFixture): Promise<readonly string[]> => {
  const reply = await fixture.command('KEYS', '*')
  return Array.isArray(reply)
    ? reply.map(String).filter((key) => !key.startsWith('holdfast_process:') && !key.includes('unlock_latch'))
    : []
}

test('fault 69: the fair lock queue entries of a killed process expire and leave no keys', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS })
  const lease = await holdfast.fairLock(NAME).acquire()
  await using dying = new Child('fair-waiters', [String(fixture.port), '20', '40'])
  await dying.printed('queued')
  dying.kill('SIGKILL')
  await dying.ended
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
  await using dying = new Child('fair-waiters', [String(fixture.port), '1', '200'])
  await dying.printed('queued')
  dying.kill('SIGKILL')
  await dying.ended
  const next = holdfast.fairLock(NAME).acquire()
  await eventually(async () => (await queued(fixture)) === 2, 'the waiter is queued behind the dead one')
  await lease.release()
  expect((await next).held).toBe(true)
})

test('fault 69: a waiter gets a free fair lock without waiting for the queue entries of a killed process to expire', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const lease = await holdfast.fairLock(NAME).acquire()
  await using dying = new Child('fair-waiters', [String(fixture.port), '3', '300000'])
  await dying.printed('queued')
  dying.kill('SIGKILL')
  await dying.ended
  const next = holdfast.fairLock(NAME).acquire({ waitTime: 100_000 })
  await lease.release()
  expect((await next).held).toBe(true)
  expect(await queued(fixture)).toBe(0)
}, 120_000)

describe('fair lock order', () => {
  test('serves waiters from several processes in arrival order', async () => {
    await using fixture = await openFixture()
    const lease = await fixture.holdfast().fairLock(NAME).acquire()
    const children: Child[] = []
    const next = async (count: number): Promise<void> => {
      const first = children.length * 10
      const child = new Child('fair-waiters', [String(fixture.port), String(count), '300000', String(first)])
      fixture.defer(() => child[Symbol.asyncDispose]())
      children.push(child)
      await child.printed('queued')
    }
    for (const count of [3, 2, 4]) await next(count)
    await lease.release()
    await Promise.all(children.map(({ ended }) => ended))
    const served = await fixture.command('LRANGE', 'served', 0, -1)
    expect(served).toEqual(['0', '1', '2', '10', '11', '20', '21', '22', '23'])
  })
})
