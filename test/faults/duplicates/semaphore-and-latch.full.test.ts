/** Semaphore and latch commands that run twice, late, or after the caller has given up, and their cost. */
import { describe, expect, test } from 'vitest'
import * as scripts from '../../../src/stores/redis/scripts.ts'
import type { CountDownLatch, Holdfast, HoldfastOptions, Semaphore } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy, Reply, Request } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { markHandled, IDLE, untilCompensated } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'downloads'
const LATCH = 'arrivals'
const LIBRARIES = ['ioredis', 'node-redis'] as const
const REASON = new Error('the caller went away')

const STEPS = {
  acquire: scripts.semaphoreAcquire,
  end: scripts.semaphoreEnd,
  add: scripts.semaphoreAdd,
  drain: scripts.semaphoreDrain,
  set: scripts.semaphoreSet,
  'count-down': scripts.latchCountDown,
  'set-count': scripts.latchSet,
  cancel: scripts.latchCancel,
} as const
type Step = keyof typeof STEPS

function sends(step: Step): (request: Request) => boolean {
  const { sha } = STEPS[step].script
  return ({ name, argv }) => name === 'EVALSHA' && argv[1] === sha
}

function answers(step: Step): (reply: Reply) => boolean {
  return ({ request }) => request !== undefined && sends(step)(request)
}

interface Setup {
  readonly proxy: Proxy
  readonly holdfast: Holdfast
  /** Connected through the proxy. */
  readonly semaphore: Semaphore
  readonly latch: CountDownLatch
  /** Connected directly to the server. */
  readonly other: Holdfast
  readonly free: () => Promise<number>
  readonly count: () => Promise<number>
}

/** Creates a semaphore with five permits and a latch with a count of three. */
async function setUp(
  fixture: RedisFixture,
  library: (typeof LIBRARIES)[number],
  options: HoldfastOptions = {},
): Promise<Setup> {
  for (const { script } of Object.values(STEPS)) await fixture.command('SCRIPT', 'LOAD', script.source)
  const proxy = await fixture.proxy()
  const client =
    library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
  const [holdfast, other] = [fixture.holdfast(options, client), fixture.holdfast()]
  const [semaphore, latch] = [holdfast.semaphore(NAME), holdfast.countDownLatch(LATCH)]
  await other.semaphore(NAME).trySet(5)
  await other.countDownLatch(LATCH).trySetCount(3)
  await semaphore.available()
  const free = () => other.semaphore(NAME).available()
  const count = () => other.countDownLatch(LATCH).getCount()
  return { proxy, holdfast, semaphore, latch, other, free, count }
}

describe.each(LIBRARIES)('with %s', (library) => {
  test('a semaphore acquire and release whose replies are lost are each applied once', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, holdfast, free } = await setUp(fixture, library)
    proxy.dropReply(answers('acquire'))
    const grant = await semaphore.acquire(2)
    expect(proxy.count(sends('acquire'))).toBe(2)
    expect(await free()).toBe(3)
    proxy.dropReply(answers('end'))
    expect(await grant.release()).toBe('released')
    expect(proxy.count(sends('end'))).toBe(2)
    expect(await free()).toBe(5)
    expect(holdfast.stats()).toEqual(IDLE)
  })

  test('a semaphore acquire is undone exactly once if the server runs it after the caller has aborted', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, holdfast, free } = await setUp(fixture, library)
    const answer = proxy.holdReplies(answers('acquire'))
    const controller = new AbortController()
    const got = markHandled(semaphore.acquire(2, { signal: controller.signal }))
    await answer.caught()
    expect(await free()).toBe(3)
    controller.abort(REASON)
    await expect(got).rejects.toBe(REASON)
    answer.release()
    await untilCompensated(holdfast)
    expect(await free()).toBe(5)
    const [undoing] = proxy.requests.filter(sends('end'))
    if (undoing === undefined) throw new Error('nothing was undone')
    await proxy.sendAgain(undoing)
    expect(await free()).toBe(5)
  })

  test('a delayed semaphore acquire takes no permits if it reaches the server after the command that undoes it', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, holdfast, free } = await setUp(fixture, library)
    const late = proxy.holdRequests((request) => request.connection === 1 && sends('acquire')(request))
    const controller = new AbortController()
    const got = markHandled(semaphore.acquire(2, { signal: controller.signal }))
    await late.caught()
    controller.abort(REASON)
    await expect(got).rejects.toBe(REASON)
    // The compensating release overtakes the acquire on a new connection.
    proxy.cutClients()
    await untilCompensated(holdfast)
    const before = await fixture.scriptCount()
    late.release()
    await eventually(async () => (await fixture.scriptCount()) > before, 'the late acquire has run')
    expect(await free()).toBe(5)
  })

  test('late duplicates of semaphore commands have no effect', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, free, other } = await setUp(fixture, library)
    const grant = await semaphore.acquire(2)
    await grant.release()
    await semaphore.release(3)
    await semaphore.add(-1)
    expect(await semaphore.drain()).toBe(7)
    await other.semaphore(NAME).add(4)
    for (const step of ['acquire', 'end', 'add', 'drain', 'set'] as const)
      for (const request of proxy.requests.filter(sends(step))) await proxy.sendAgain(request)
    expect(await free()).toBe(4)
  })

  test('semaphore updates are applied once and return normally when the reply is lost', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, free } = await setUp(fixture, library)
    proxy.dropReply(answers('add'))
    await semaphore.release(3)
    expect(await free()).toBe(8)
    proxy.dropReply(answers('add'))
    expect(await semaphore.releaseIfExists(1)).toBe(true)
    proxy.dropReply(answers('drain'))
    expect(await semaphore.drain()).toBe(9)
    await fixture.command('DEL', NAME)
    proxy.dropReply(answers('set'))
    expect(await semaphore.trySet(7)).toBe(true)
    expect(await free()).toBe(7)
  })

  test('countDown() and trySetCount() are applied once when the reply is lost', async () => {
    await using fixture = await openFixture()
    const { proxy, latch, count } = await setUp(fixture, library)
    for (const left of [2, 1, 0]) {
      proxy.dropReply(answers('count-down'))
      expect(await latch.countDown()).toBe(left)
      expect(await count()).toBe(left)
    }
    proxy.dropReply(answers('set-count'))
    expect(await latch.trySetCount(4)).toBe(true)
    expect(await count()).toBe(4)
  })

  test('a late duplicate countDown() does not affect a recreated latch', async () => {
    await using fixture = await openFixture()
    const { proxy, latch, other, count } = await setUp(fixture, library)
    await latch.countDown()
    await other.countDownLatch(LATCH).delete()
    await other.countDownLatch(LATCH).trySetCount(2)
    const [request] = proxy.requests.filter(sends('count-down'))
    if (request === undefined) throw new Error('nothing was counted')
    await proxy.sendAgain(request)
    expect(await count()).toBe(2)
  })

  test('a countDown() that times out is undone, so the caller can repeat it', async () => {
    await using fixture = await openFixture()
    const { proxy, latch, holdfast, count } = await setUp(fixture, library, { commandTimeout: 300 })
    const answer = proxy.holdReplies(answers('count-down'))
    const countedDown = markHandled(latch.countDown())
    await answer.caught()
    expect(await count()).toBe(2)
    await expect(countedDown).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
    answer.release()
    await untilCompensated(holdfast)
    expect(await count()).toBe(3)
    expect(await latch.countDown()).toBe(2)
  })

  test('a delayed undo of a countDown() does not affect a recreated latch', async () => {
    await using fixture = await openFixture()
    const { proxy, latch, other, holdfast, count } = await setUp(fixture, library, { commandTimeout: 300 })
    const answer = proxy.holdReplies(answers('count-down'))
    const undoing = proxy.holdRequests(sends('cancel'))
    await expect(latch.countDown()).rejects.toMatchObject({ outcome: 'unknown' })
    answer.release()
    await undoing.caught()
    await other.countDownLatch(LATCH).delete()
    await other.countDownLatch(LATCH).trySetCount(2)
    undoing.release()
    await untilCompensated(holdfast)
    expect(await count()).toBe(2)
  })

  test('a trySet() or trySetCount() whose reply timed out is not undone, and a late duplicate of it has no effect', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, latch, holdfast, free, count } = await setUp(fixture, library, {
      commandTimeout: 300,
    })
    await fixture.command('DEL', NAME, LATCH)
    // trySetCount() would first count the replicas, and that reply would wait behind the held one.
    await holdfast.countDownLatch('other').trySetCount(1)
    const unknown = { code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' }
    const held = [proxy.holdReplies(answers('set')), proxy.holdReplies(answers('set-count'))]
    const calls = [markHandled(semaphore.trySet(4)), markHandled(latch.trySetCount(6))]
    for (const call of calls) await expect(call).rejects.toMatchObject(unknown)
    for (const answer of held) answer.release()
    await untilCompensated(holdfast)
    expect([await free(), await count()]).toEqual([4, 6])
    expect([await semaphore.trySet(4), await latch.trySetCount(6)]).toEqual([false, false])
    await fixture.command('DEL', NAME, LATCH)
    for (const step of ['set', 'set-count'] as const)
      for (const request of proxy.requests.filter(sends(step))) await proxy.sendAgain(request)
    expect(await fixture.command('EXISTS', NAME, LATCH)).toBe(0)
  })

  test('an unanswered semaphore release is retried in the background and applied once', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, holdfast, free } = await setUp(fixture, library, { commandTimeout: 300 })
    const grant = await semaphore.acquire(2)
    const releases = fixture.record('holdfast:release')
    const answer = proxy.holdReplies(answers('end'))
    expect(await grant.release()).toBe('unknown')
    expect(releases).toMatchObject([{ lock: NAME, outcome: 'unknown' }])
    answer.release()
    await untilCompensated(holdfast)
    expect(proxy.count(sends('end'))).toBeGreaterThan(1)
    expect(await free()).toBe(5)
  })
})

test('a semaphore acquire and release cost one script each, and concurrent acquires are pipelined', async () => {
  await using fixture = await openFixture()
  const { proxy, semaphore } = await setUp(fixture, 'ioredis')
  await fixture.resetCallCounts()
  await (await semaphore.acquire(2)).release()
  expect(await fixture.scriptCount()).toBe(2)
  // All five acquires are sent before the first reply arrives.
  const answer = proxy.holdReplies(answers('acquire'))
  const grants = Promise.all(Array.from({ length: 5 }, () => semaphore.acquire()))
  await eventually(() => proxy.count(sends('acquire')) === 6, 'all acquires are sent')
  answer.release()
  await Promise.all((await grants).map((grant) => grant.release()))
  expect((await fixture.callCounts()).get('subscribe')).toBeUndefined()
})

test('semaphore and latch idempotency records have a TTL and the prefix holdfast_request', async () => {
  await using fixture = await openFixture()
  const { semaphore, latch } = await setUp(fixture, 'ioredis')
  await (await semaphore.acquire(2)).release()
  await semaphore.release()
  await semaphore.drain()
  await semaphore.trySet(1)
  await latch.countDown()
  await latch.delete()
  const keys = (await fixture.command('KEYS', '*')) as string[]
  const records = keys.filter((key) => key !== NAME)
  expect(records.length).toBeGreaterThan(5)
  for (const record of records) {
    expect(record).toMatch(/^holdfast_request:\{(downloads|arrivals)\}:/)
    expect(await fixture.command('PTTL', record)).toSatisfy((ms: number) => ms > 60_000 && ms <= 120_000)
  }
})

test('500 semaphore and latch waiters in one process send fewer than 5 scripts in 2 s', async () => {
  await using fixture = await openFixture()
  const { semaphore, latch, other } = await setUp(fixture, 'ioredis')
  const held = await other.semaphore(NAME).acquire(5)
  const controller = new AbortController()
  const { signal } = controller
  const waits = Array.from({ length: 500 }, (_, i) =>
    markHandled<unknown>(i % 2 === 0 ? semaphore.acquire(1, { signal }) : latch.wait({ signal })),
  )
  const hasSubscriber = async (channel: string): Promise<boolean> => {
    const [, count] = (await fixture.command('PUBSUB', 'NUMSUB', channel)) as [string, number]
    return count > 0
  }
  await eventually(() => hasSubscriber(`redisson_sc:{${NAME}}`), 'the semaphore waiters subscribe')
  await eventually(
    () => hasSubscriber(`redisson_countdownlatch__channel__{${LATCH}}`),
    'the latch waiters subscribe',
  )
  await new Promise((resolve) => setTimeout(resolve, 300))
  await fixture.resetCallCounts()
  await new Promise((resolve) => setTimeout(resolve, 2_000))
  expect(await fixture.scriptCount()).toBeLessThan(5)
  controller.abort(REASON)
  await Promise.allSettled(waits)
  await held.release()
})
