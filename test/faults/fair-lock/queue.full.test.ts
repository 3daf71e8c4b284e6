/** The fair lock queue: deadlines, lost entries and lost replies. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { FairLock, HoldfastOptions } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import { channelOf, openFixture, trackSettled, type RedisFixture } from '../support/fixture.ts'
import { markHandled, IDLE, untilCompensated, untilSubscribed, untilConnected } from '../support/helpers.ts'
import { answers, sends, loadScripts } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const QUEUE = `redisson_lock_queue:{${NAME}}`
const DEADLINES = `redisson_lock_timeout:{${NAME}}`

function fairLocks(fixture: RedisFixture, count: number, options: HoldfastOptions = {}): readonly FairLock[] {
  return Array.from({ length: count }, () => fixture.holdfast(options).fairLock(NAME))
}

async function queue(fixture: RedisFixture): Promise<readonly string[]> {
  const reply = await fixture.command('LRANGE', QUEUE, 0, -1)
  return Array.isArray(reply) ? reply.map(String) : []
}

function untilQueued(fixture: RedisFixture, count: number): Promise<void> {
  return eventually(async () => (await queue(fixture)).length === count, `${count} waiters are queued`)
}

async function deadlines(fixture: RedisFixture): Promise<readonly number[]> {
  const owners = await queue(fixture)
  return Promise.all(owners.map(async (owner) => Number(await fixture.command('ZSCORE', DEADLINES, owner))))
}

/** Starts the calls in order, each once the previous one is in the queue. */
async function enqueueInOrder<T>(
  fixture: RedisFixture,
  calls: readonly (() => Promise<T>)[],
): Promise<readonly Promise<T>[]> {
  const waiters: Promise<T>[] = []
  for (const call of calls) {
    waiters.push(call())
    await untilQueued(fixture, waiters.length)
  }
  return waiters
}

test('fault 67: timed-out fair lock attempts do not push back the deadlines of later waiters', async () => {
  await using fixture = await openFixture()
  const [holder, first, second, third, last] = fairLocks(fixture, 5)
  await holder?.acquire({ leaseTime: 30_000 })
  const tries = async (lock: FairLock | undefined): Promise<void> => {
    for (let i = 0; i < 60; i++) expect(await lock?.tryAcquire({ waitTime: 20 })).toBeNull()
  }
  await Promise.all([first, second, third].map(tries))
  await untilQueued(fixture, 0)
  expect(await fixture.command('EXISTS', DEADLINES)).toBe(0)
  const waiting = markHandled(last?.acquire({ waitTime: 60_000 }) ?? Promise.reject(new Error('none')))
  await untilQueued(fixture, 1)
  const [deadline = 0] = await deadlines(fixture)
  // The deadline is the holder's expiry plus this waiter's waitTime. The 180 earlier attempts add nothing.
  const endMs = Date.now() + Number(await fixture.command('PTTL', NAME))
  expect(Math.abs(deadline - endMs - 60_000)).toBeLessThan(20)
  await holder?.forceRelease()
  await (await waiting).release()
})

test('fault 68: fair lock waiters keep their order when they wait longer than fairLockWaitTimeout', async () => {
  await using fixture = await openFixture()
  const [holder] = fairLocks(fixture, 1, { lockWatchdogTimeout: 600 })
  const lease = await holder?.acquire()
  const served: number[] = []
  const locks = fairLocks(fixture, 5, { fairLockWaitTimeout: 300 })
  const waiters = await enqueueInOrder(
    fixture,
    locks.map((lock, i) => () => lock.using(() => served.push(i))),
  )
  const before = await queue(fixture)
  await sleep(2_000)
  expect(await queue(fixture)).toEqual(before)
  expect(await lease?.release()).toBe('released')
  await Promise.all(waiters)
  expect(served).toEqual([0, 1, 2, 3, 4])
})

test('fault 68: a fair lock waiter rejoins the queue if its entry is deleted', async () => {
  await using fixture = await openFixture()
  const [holder, waiter] = fairLocks(fixture, 2)
  const lease = await holder?.acquire()
  const waiting = waiter?.acquire({ pollInterval: 50 })
  await untilQueued(fixture, 1)
  const [owner] = await queue(fixture)
  await fixture.command('DEL', QUEUE, DEADLINES)
  await untilQueued(fixture, 1)
  expect(await queue(fixture)).toEqual([owner])
  await lease?.release()
  expect((await waiting)?.owner).toBe(owner)
})

test('fault 68: releasing a fair lock still wakes the waiters after FLUSHALL has deleted the queue', async () => {
  await using fixture = await openFixture()
  const locks = fairLocks(fixture, 5)
  const lease = await locks[0]?.acquire()
  let inside = 0
  const work = async (): Promise<void> => {
    inside += 1
    expect(inside).toBe(1)
    await sleep(20)
    inside -= 1
  }
  const waiters = await enqueueInOrder(
    fixture,
    locks.slice(1).map((lock) => () => lock.using(work)),
  )
  // Each waiter subscribes to the lock's channel and to its own, and polls until then.
  for (const owner of await queue(fixture)) await untilSubscribed(fixture, `${channelOf(NAME)}:${owner}`)
  await untilSubscribed(fixture, channelOf(NAME), waiters.length)
  await untilQueued(fixture, waiters.length)
  await fixture.command('FLUSHALL')
  const woken = fixture.record('holdfast:wakeup')
  await lease?.release()
  await Promise.all(waiters)
  // No waiter had to poll.
  expect(woken.map(({ cause }) => cause)).not.toContain('poll')
})

test('fault 70: fair lock waiters are served in order when each holder expires without releasing', async () => {
  await using fixture = await openFixture()
  const locks = fairLocks(fixture, 6)
  const first = await locks[0]?.acquire()
  const wakeups = fixture.record('holdfast:wakeup')
  const served: number[] = []
  const waiters = await enqueueInOrder(
    fixture,
    locks.slice(1).map((lock, i) => async () => {
      const lease = await lock.acquire({ leaseTime: 300 })
      served.push(i)
      // Reading `held` suppresses the warning about an unobserved loss.
      return lease.held
    }),
  )
  await first?.release()
  await Promise.all(waiters)
  expect(served).toEqual([0, 1, 2, 3, 4])
  // The waiters woke at the lease expiries, not by polling.
  expect(wakeups.filter(({ cause }) => cause === 'expiry').length).toBeGreaterThanOrEqual(4)
})

test('fault 71: a fair lock stays exclusive and serves every caller while its queue keys are corrupted', async () => {
  await using fixture = await openFixture()
  const locks = fairLocks(fixture, 4)
  let inside = 0
  let peak = 0
  const work = async (lock: FairLock): Promise<void> => {
    for (let i = 0; i < 8; i++) {
      await lock.using({ pollInterval: 40 }, async () => {
        inside += 1
        peak = Math.max(peak, inside)
        await sleep(1)
        inside -= 1
      })
    }
  }
  const contending = Promise.all([...locks, ...locks, ...locks].map(work))
  const state = trackSettled(contending)
  for (let i = 0; !state.settled; i++) {
    const [one = 'nobody'] = await queue(fixture)
    if (i % 4 === 0) await fixture.command('DEL', QUEUE)
    if (i % 4 === 1) await fixture.command('DEL', DEADLINES)
    if (i % 4 === 2) await fixture.command('ZREM', DEADLINES, one)
    if (i % 4 === 3) await fixture.command('RPUSH', QUEUE, one)
    await sleep(20)
  }
  await contending
  expect(peak).toBe(1)
})

describe.each(['ioredis', 'node-redis'] as const)('with %s', (library) => {
  const behindProxy = async (fixture: RedisFixture, options: HoldfastOptions = {}) => {
    await loadScripts(fixture)
    const proxy = await fixture.proxy()
    const client =
      library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
    const holdfast = fixture.holdfast(options, client)
    await untilConnected(holdfast)
    return { proxy, holdfast, lock: holdfast.fairLock(NAME) }
  }

  test('fault 69: leaving the fair lock queue is retried until the server replies', async () => {
    await using fixture = await openFixture()
    const { proxy, holdfast, lock } = await behindProxy(fixture, { commandTimeout: 400 })
    await fixture.holdfast().fairLock(NAME).acquire()
    proxy.dropRequest(sends('abandon'), 3)
    const controller = new AbortController()
    const gone = markHandled(lock.acquire({ signal: controller.signal }))
    await untilQueued(fixture, 1)
    controller.abort(new Error('enough'))
    await expect(gone).rejects.toThrow('enough')
    await untilCompensated(holdfast)
    expect(proxy.count(sends('abandon'))).toBeGreaterThan(1)
    expect(await queue(fixture)).toEqual([])
    expect(await fixture.command('EXISTS', DEADLINES)).toBe(0)
    expect(holdfast.stats()).toEqual(IDLE)
  })

  test('fault 69: a delayed request to join the queue adds no entry if its waiter has already given up', async () => {
    await using fixture = await openFixture()
    const { proxy, holdfast, lock } = await behindProxy(fixture)
    const lease = await fixture.holdfast().fairLock(NAME).acquire()
    const late = proxy.holdRequests((request) => request.connection === 1 && sends('acquire')(request))
    const controller = new AbortController()
    const got = markHandled(lock.acquire({ signal: controller.signal }))
    await late.caught()
    controller.abort(new Error('the caller went away'))
    await expect(got).rejects.toThrow('the caller went away')
    // The dequeue overtakes the enqueue on a new connection.
    proxy.cutClients()
    await untilCompensated(holdfast)
    const before = await fixture.scriptCount()
    late.release()
    await eventually(async () => (await fixture.scriptCount()) > before, 'the late enqueue has run')
    expect(await queue(fixture)).toEqual([])
    expect(await lease.release()).toBe('released')
    expect((await fixture.holdfast().fairLock(NAME).tryAcquire())?.held).toBe(true)
  })

  test('fault 69: an unanswered request to join the queue is undone and does not block later waiters', async () => {
    await using fixture = await openFixture()
    const { proxy, holdfast, lock } = await behindProxy(fixture, {
      commandTimeout: 200,
      unavailableAfter: 300,
    })
    const lease = await fixture.holdfast().fairLock(NAME).acquire()
    const answered = proxy.holdReplies(answers('acquire'))
    await expect(lock.acquire()).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
    const behind = fixture.holdfast().fairLock(NAME).acquire()
    answered.release()
    await untilCompensated(holdfast)
    await untilQueued(fixture, 1)
    await lease.release()
    expect((await behind).held).toBe(true)
  })

  test('fault 72: the deadlines of later waiters move only once when a request to leave the queue runs twice', async () => {
    await using fixture = await openFixture()
    const { proxy, holdfast, lock } = await behindProxy(fixture, { commandTimeout: 300 })
    const lease = await fixture.holdfast().fairLock(NAME).acquire()
    const controller = new AbortController()
    const gone = markHandled(lock.acquire({ signal: controller.signal, waitTime: 50_000 }))
    await untilQueued(fixture, 1)
    const behind = fixture.holdfast().fairLock(NAME).acquire({ pollInterval: 3_600_000 })
    await untilQueued(fixture, 2)
    const [, before = 0] = await deadlines(fixture)
    proxy.dropReply(answers('abandon'), 2)
    controller.abort(new Error('enough'))
    await expect(gone).rejects.toThrow('enough')
    await untilCompensated(holdfast)
    expect(proxy.count(sends('abandon'))).toBeGreaterThan(1)
    expect(await deadlines(fixture)).toEqual([before - 50_000])
    await lease.release()
    expect((await behind).held).toBe(true)
  })
})
