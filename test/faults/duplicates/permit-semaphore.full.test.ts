/** Permit semaphore commands that run twice, late, or after the caller has given up. */
import { describe, expect, test } from 'vitest'
import * as scripts from '../../../src/stores/redis/scripts.ts'
import type { Holdfast, HoldfastOptions, PermitSemaphore } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy, Reply, Request } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { markHandled, IDLE, untilCompensated } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'downloads'
const LIBRARIES = ['ioredis', 'node-redis'] as const
const REASON = new Error('the caller went away')

const STEPS = {
  acquire: scripts.permitsAcquire,
  release: scripts.permitsRelease,
  give: scripts.permitsReleaseByIds,
  renew: scripts.permitsRenew,
  count: scripts.permitsCount,
  'try-set': scripts.permitsTrySet,
  set: scripts.permitsSet,
  add: scripts.permitsAdd,
  update: scripts.permitsUpdate,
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
  readonly fixture: RedisFixture
  readonly proxy: Proxy
  readonly holdfast: Holdfast
  /** Connected through the proxy. */
  readonly semaphore: PermitSemaphore
  /** Connected directly to the server. */
  readonly other: PermitSemaphore
}

/** Creates a semaphore with three permits. */
async function setUp(
  fixture: RedisFixture,
  library: (typeof LIBRARIES)[number],
  options: HoldfastOptions = {},
): Promise<Setup> {
  for (const { script } of Object.values(STEPS)) await fixture.command('SCRIPT', 'LOAD', script.source)
  const proxy = await fixture.proxy()
  const client =
    library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
  const holdfast = fixture.holdfast(options, client)
  const semaphore = holdfast.permitSemaphore(NAME, { permits: 3 })
  const other = fixture.holdfast().permitSemaphore(NAME)
  await other.trySet(3)
  await semaphore.available()
  return { fixture, proxy, holdfast, semaphore, other }
}

describe.each(LIBRARIES)('permit semaphore with %s', (library) => {
  test('an acquire and a release whose replies are lost are each applied once', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other, holdfast } = await setUp(fixture, library)
    proxy.dropReply(answers('acquire'))
    const lease = await semaphore.acquire(2)
    expect(proxy.count(sends('acquire'))).toBe(2)
    expect([await other.available(), await other.acquired()]).toEqual([1, 2])
    proxy.dropReply(answers('release'))
    expect(await lease.release()).toBe('released')
    expect(proxy.count(sends('release'))).toBe(2)
    expect([await other.available(), await other.total()]).toEqual([3, 3])
    expect(holdfast.stats()).toEqual(IDLE)
  })

  test('a delayed acquire takes no permits if it reaches the server after the command that undoes it', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other, holdfast } = await setUp(fixture, library)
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
    expect([await other.available(), await other.acquired()]).toEqual([3, 0])
  })

  test('a late duplicate release does not free permits that others have acquired since', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    const lease = await semaphore.acquire(3)
    expect(await lease.release()).toBe('released')
    const theirs = await other.acquire(3)
    const [release] = proxy.requests.filter(sends('release'))
    if (release === undefined) throw new Error('nothing was released')
    expect(await proxy.sendAgain(release)).toBe(0)
    expect([await other.available(), await other.acquired()]).toEqual([0, 3])
    expect(await theirs.release()).toBe('released')
    expect(await other.total()).toBe(3)
  })

  test('a release by permit id succeeds when its reply is lost', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    const { ids } = await other.acquire(3)
    const [first = '', ...rest] = ids
    proxy.dropReply(answers('give'))
    await semaphore.release(first)
    proxy.dropReply(answers('give'))
    await semaphore.releaseAll(rest)
    expect(proxy.count(sends('give'))).toBe(4)
    expect([await other.available(), await other.total()]).toEqual([3, 3])
  })

  test('add(), set() and trySet() are applied once and return normally when the reply is lost', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    proxy.dropReply(answers('add'))
    await semaphore.add(2)
    expect(await other.total()).toBe(5)
    proxy.dropReply(answers('set'))
    await semaphore.set(4)
    expect(await other.total()).toBe(4)
    await fixture.command('DEL', NAME)
    proxy.dropReply(answers('try-set'))
    expect(await semaphore.trySet(7)).toBe(true)
    expect(await semaphore.trySet(9)).toBe(false)
    expect(await other.total()).toBe(7)
  })

  test('a late duplicate of set() or add() has no effect', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    await semaphore.set(5)
    await semaphore.add(1)
    await other.set(2)
    for (const step of ['set', 'add'] as const) {
      const [request] = proxy.requests.filter(sends(step))
      if (request === undefined) throw new Error('nothing was sent')
      await proxy.sendAgain(request)
    }
    expect(await other.total()).toBe(2)
  })

  test('a late duplicate of a command that left the permit total unchanged does not change the total either', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    await semaphore.set(3)
    expect(await semaphore.trySet(9)).toBe(false)
    await expect(semaphore.add(Number.MAX_SAFE_INTEGER)).rejects.toThrow(RangeError)
    await other.set(-0)
    await other.add(-5)
    const copies = (['set', 'add'] as const).map((step) => proxy.requests.find(sends(step)))
    for (const copy of copies) await proxy.sendAgain(copy as Request)
    expect(await other.total()).toBe(-5)
    await fixture.command('DEL', NAME)
    await proxy.sendAgain(proxy.requests.find(sends('try-set')) as Request)
    expect(await fixture.command('GET', NAME)).toBeNull()
  })

  test('a late duplicate of updateLeaseTime() does not shorten the permit again', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    const { ids } = await other.acquire({ leaseTime: 60_000 })
    const [id = ''] = ids
    proxy.dropReply(answers('update'))
    expect(await semaphore.updateLeaseTime(id, 5_000)).toBe(true)
    expect(proxy.count(sends('update'))).toBe(2)
    expect(await other.updateLeaseTime(id, 600_000)).toBe(true)
    const [copy] = proxy.requests.filter(sends('update'))
    if (copy === undefined) throw new Error('nothing was changed')
    await proxy.sendAgain(copy)
    expect(await other.remainingTime(id)).toBeGreaterThan(599_000)
  })

  test('a set(), add() or updateLeaseTime() that timed out is not applied later', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other, holdfast } = await setUp(fixture, library, { commandTimeout: 300 })
    const { ids } = await other.acquire({ leaseTime: 600_000 })
    const [id = ''] = ids
    for (const [step, call] of [
      ['set', () => semaphore.set(9)],
      ['add', () => semaphore.add(9)],
      ['update', () => semaphore.updateLeaseTime(id, 5_000)],
    ] as const) {
      // Hold only the original request, not the copy that the client resends after reconnecting.
      let firstConnection: number | undefined
      const late = proxy.holdRequests(
        (request) => sends(step)(request) && (firstConnection ??= request.connection) === request.connection,
      )
      const got = markHandled<unknown>(call())
      await late.caught()
      await expect(got).rejects.toMatchObject({ outcome: 'unknown' })
      // The cancellation overtakes the request on a new connection.
      proxy.cutClients()
      await untilCompensated(holdfast)
      // These writes come after the timed-out call, whether or not it was applied.
      await other.set(3)
      await other.updateLeaseTime(id, 600_000)
      const before = await fixture.scriptCount()
      late.release()
      await eventually(async () => (await fixture.scriptCount()) > before, 'the late change has run')
      expect(await other.total()).toBe(3)
      expect(await other.remainingTime(id)).toBeGreaterThan(599_000)
    }
  })

  test('a late duplicate renewal does not restore released permits', async () => {
    await using fixture = await openFixture()
    const { proxy, semaphore, other } = await setUp(fixture, library)
    const lease = await semaphore.acquire(2)
    await lease.extend(60_000)
    await lease.release()
    const [renewal] = proxy.requests.filter(sends('renew'))
    if (renewal === undefined) throw new Error('nothing was renewed')
    expect(await proxy.sendAgain(renewal)).toEqual([0])
    expect([await other.available(), await other.acquired()]).toEqual([3, 0])
  })
})
