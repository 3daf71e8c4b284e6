/** The number of commands that fair lock waiters send. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { simulateEachTest } from '../../sim/each-test.ts'
import { IOREDIS_6, NODE_REDIS_6, open } from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import { openFixture } from '../support/fixture.ts'
import { OTHER_OWNER } from '../support/helpers.ts'
import { loadScripts } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const QUEUE = `redisson_lock_queue:{${NAME}}`
const DEADLINES = `redisson_lock_timeout:{${NAME}}`
const LONG_LEASE = { lockWatchdogTimeout: 3_600_000 }

describe.each([IOREDIS_6, NODE_REDIS_6])('with $name', (variant) => {
  test('passing a fair lock to the next waiter takes one release and one acquire attempt', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const make = async () => {
      const client = await open(variant, fixture.port)
      fixture.defer(() => {
        client.destroy()
      })
      return fixture.holdfast(LONG_LEASE, client.raw as object).fairLock(NAME)
    }
    const locks = await Promise.all(Array.from({ length: 6 }, make))
    const held = await locks[0]?.acquire()
    const woken = fixture.record('holdfast:wakeup')
    const options = { pollInterval: 3_600_000 }
    const served: number[] = []
    const waiters: Promise<unknown>[] = []
    for (const [i, lock] of locks.slice(1).entries()) {
      waiters.push(
        lock.using(options, async () => {
          served.push(i)
          // Long enough for an unnecessary attempt to show up.
          await sleep(30)
        }),
      )
      await eventually(
        async () => (await fixture.command('LLEN', QUEUE)) === waiters.length,
        'the waiter is queued',
      )
    }
    await eventually(
      () => woken.filter(({ cause }) => cause === 'resync').length === 5,
      'all have subscribed',
    )
    await sleep(50)
    await fixture.resetCallCounts()
    await held?.release()
    await Promise.all(waiters)
    expect(served).toEqual([0, 1, 2, 3, 4])
    expect(woken.at(-1)?.cause).toBe('message')
    // The holder's release, then an attempt and a release for each of the five waiters.
    await sleep(50)
    expect(await fixture.scriptCount()).toBe(11)
  })
})

test('fair lock waiters send no commands while queued behind an unresponsive first waiter', async () => {
  await using fixture = await openFixture()
  await fixture.command('RPUSH', QUEUE, OTHER_OWNER)
  await fixture.command('ZADD', DEADLINES, Date.now() + 60_000, OTHER_OWNER)
  const locks = Array.from({ length: 5 }, () => fixture.holdfast().fairLock(NAME))
  const controller = new AbortController()
  const waiting = Promise.allSettled(locks.map((lock) => lock.acquire({ signal: controller.signal })))
  await eventually(async () => (await fixture.command('LLEN', QUEUE)) === 6, 'all waiters are queued')
  await sleep(300)
  await fixture.resetCallCounts()
  await sleep(1_000)
  expect(await fixture.scriptCount()).toBe(0)
  controller.abort('enough')
  expect(await waiting).toEqual(locks.map(() => ({ status: 'rejected', reason: 'enough' })))
})

test("only the first waiter of a fair lock retries when the holder's TTL runs out", async () => {
  await using fixture = await openFixture()
  const holder = fixture.holdfast({ lockWatchdogTimeout: 600 })
  const lease = await holder.fairLock(NAME).acquire()
  const locks = Array.from({ length: 4 }, () => fixture.holdfast().fairLock(NAME))
  const waiting: Promise<unknown>[] = []
  for (const lock of locks) {
    waiting.push(lock.using(() => undefined))
    await eventually(
      async () => (await fixture.command('LLEN', QUEUE)) === waiting.length,
      'the waiter is queued',
    )
  }
  await sleep(300)
  const woken = fixture.record('holdfast:wakeup')
  await eventually(() => woken.length >= 3, 'the head retries')
  // Events do not identify the waiter, so check the rate: one waiter retries about every 600 ms.
  const [before, startMs] = [woken.length, performance.now()]
  await sleep(1_000)
  expect(woken.length - before).toBeLessThanOrEqual((performance.now() - startMs) / 300)
  await lease.release()
  await Promise.all(waiting)
})
