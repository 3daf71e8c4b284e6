/** How the waiters of a fair lock poll, keep their queue entries and clean up. */
import { describe, expect, test, vi } from 'vitest'
import { pause } from '../../../../src/util/clock.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { FREE } from '../../../../src/engine/model/state.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import { Runtime } from '../../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../../../src/options/options.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  InterceptingEngine,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

function fairLock({ runtime }: Pick<RuntimeFixture, 'runtime'>): PlainLeaseLock {
  return new PlainLeaseLock(runtime, { type: 'fair', name: 'x', displayName: 'x' }, true)
}

/** Returns the same fair lock as another process sees it. */
function otherProcessLock({ store, clock }: RuntimeFixture): PlainLeaseLock {
  return fairLock({ runtime: new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock })) })
}

/** A process that is subscribed but loses every message. Its requests take 60 ms to arrive. */
function lockThatLosesMessages(
  { store, clock }: RuntimeFixture,
  options: HoldfastOptions = {},
): PlainLeaseLock {
  const engine = new InterceptingEngine(store)
  engine.interceptor = (_operation, run) => pause(clock, 60, true).then(run)
  const subscribe = engine.subscribe.bind(engine)
  engine.subscribe = (topic) => subscribe(topic, () => undefined)
  return fairLock({ runtime: new Runtime(engine, resolveHoldfastOptions({ ...options, clock })) })
}

const attemptsOf = (operations: readonly Operation[]) =>
  operations.filter(({ op }) => op === 'fair.acquire').length

test('every fair lock waiter polls every five seconds', async () => {
  const fixture = runtimeFixture()
  const { clock, engine } = fixture
  await lockInOtherProcess(fixture).acquire({ leaseTime: 3_600_000 })
  const head = trackPromise(fairLock(fixture).acquire())
  await clock.advance(1)
  engine.requests.length = 0
  await clock.advance(60_000)
  const headAlone = attemptsOf(engine.requests)
  expect(headAlone).toBeGreaterThanOrEqual(11)
  expect(headAlone).toBeLessThanOrEqual(13)
  const behind = trackPromise(fairLock(fixture).acquire())
  await clock.advance(1)
  engine.requests.length = 0
  await clock.advance(60_000)
  expect(attemptsOf(engine.requests) - headAlone).toBeGreaterThanOrEqual(11)
  expect(attemptsOf(engine.requests) - headAlone).toBeLessThanOrEqual(13)
  expect([head.settled, behind.settled]).toEqual([false, false])
})

test('fair lock waiters that arrived together jitter their polls', async () => {
  // Multiples of the golden ratio are spread evenly. Truly random values exceed the bound now and then.
  let drawCount = 0
  vi.spyOn(Math, 'random').mockImplementation(() => (++drawCount * 0.618_034) % 1)
  const fixture = runtimeFixture()
  const { clock, engine } = fixture
  await lockInOtherProcess(fixture).acquire({ leaseTime: 3_600_000 })
  const waiters = Array.from({ length: 200 }, () => trackPromise(fairLock(fixture).acquire()))
  await clock.advance(1)
  const pollsPerSecond: number[] = []
  for (let second = 0; second < 20; second++) {
    engine.requests.length = 0
    await clock.advance(1_000)
    pollsPerSecond.push(attemptsOf(engine.requests))
  }
  expect(Math.max(...pollsPerSecond)).toBeLessThan(100)
  expect(pollsPerSecond.reduce((sum, count) => sum + count)).toBeGreaterThanOrEqual(200)
  expect(waiters.some(({ settled }) => settled)).toBe(false)
})

test('each fair lock release admits the next waiter immediately, even if the server has lost the queue', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const lease = await otherProcessLock(fixture).acquire()
  const waiters = Array.from({ length: 4 }, () => trackPromise(fairLock(fixture).acquire()))
  await clock.advance(100)
  expect(store.read('x').fair?.owners).toHaveLength(4)
  store.write('x', FREE)
  await lease.release()
  for (const [i, waiter] of waiters.entries()) {
    await clock.advance(1)
    expect(waiters.map(({ settled }) => settled)).toEqual(waiters.map((_, position) => position <= i))
    await waiter.value?.release()
  }
})

test('a fair lock waiter keeps its queue entry despite a long pollInterval', async () => {
  const fixture = runtimeFixture({ fairLockWaitTimeout: 1_000 })
  const { clock, store } = fixture
  await lockInOtherProcess(fixture).acquire()
  // The holder has no TTL, so the entry lasts only for the waiter's own timeout.
  store.write('x', { ...store.read('x'), expiresAtMs: Infinity })
  trackPromise(fairLock(fixture).acquire({ pollInterval: 3_600_000 }))
  await clock.advance(1)
  const [owner] = store.read('x').fair?.owners ?? []
  for (let i = 0; i < 20; i++) {
    await clock.advance(1_000)
    const { fair } = store.read('x')
    expect(fair?.owners).toEqual([owner])
    expect(fair?.deadlines.get(owner ?? '')).toBeGreaterThan(clock.wall())
  }
})

test.each([600, 5_500])(
  'a fair lock waiter that loses all messages keeps its position with a fairLockWaitTimeout of %i ms',
  async (fairLockWaitTimeout) => {
    for (let releaseAtMs = 100; releaseAtMs < 1_700; releaseAtMs += 500) {
      const fixture = runtimeFixture({ fairLockWaitTimeout })
      const { clock } = fixture
      const lease = await fairLock(fixture).acquire({ leaseTime: 2_000 })
      const deaf = lockThatLosesMessages(fixture, { fairLockWaitTimeout })
      const served: string[] = []
      for (const [who, lock] of Object.entries({ first: fairLock(fixture), deaf, last: fairLock(fixture) })) {
        void lock.using({ leaseTime: 200 }, () => served.push(who))
        await clock.advance(70)
      }
      await clock.advance(releaseAtMs)
      await lease.release()
      // New callers purge every expired queue entry.
      for (let ms = 0; ms < 12_000 && served.length < 3; ms += 50) {
        await (await fairLock(fixture).tryAcquire())?.release()
        await clock.advance(50)
      }
      expect(served).toEqual(['first', 'deaf', 'last'])
    }
  },
)

test('a lost message delays a fair lock waiter that is not first in the queue by at most five seconds', async () => {
  const fixture = runtimeFixture()
  const { clock } = fixture
  const lease = await fairLock(fixture).acquire()
  void fairLock(fixture).using(() => undefined)
  await clock.advance(1)
  const second = trackPromise(lockThatLosesMessages(fixture).acquire())
  await clock.advance(200)
  await lease.release()
  await clock.advance(5_000)
  expect(second.value).toMatchObject({ held: true })
})

test.each([
  { position: 'at the head', ahead: 0 },
  { position: 'behind the head', ahead: 1 },
])('a fair lock waiter $position makes a last attempt before its waitTime ends', async ({ ahead }) => {
  const fixture = runtimeFixture()
  const { clock } = fixture
  const lease = await fairLock(fixture).acquire()
  for (let i = 0; i < ahead; i++) void fairLock(fixture).using(() => undefined)
  await clock.advance(1)
  const waiter = trackPromise(lockThatLosesMessages(fixture).tryAcquire({ waitTime: 2_000 }))
  await clock.advance(1_650)
  await lease.release()
  await clock.advance(350)
  expect(waiter.value).toMatchObject({ held: true })
})

test("a fair lock waiter behind a paused process polls rarely, and acquires when that process's entry expires", async () => {
  const fixture = runtimeFixture()
  const { clock, engine, store } = fixture
  const deadlines = new Map([['dead:1', clock.wall() + 60_000]])
  store.listen({ family: 'lock', name: 'x', owner: 'dead:1' }, () => undefined)
  store.write('x', { ...store.read('x'), fair: { owners: ['dead:1'], deadlines } })
  const waiter = trackPromise(fairLock(fixture).acquire())
  await clock.advance(59_000)
  expect(waiter.settled).toBe(false)
  expect(attemptsOf(engine.requests)).toBeLessThanOrEqual(14)
  await clock.advance(1_100)
  expect(waiter.value).toMatchObject({ held: true })
})

test('a fair lock waiter discards a lease that expired before the reply arrived, and is then woken under its new owner id', async () => {
  const fixture = runtimeFixture({ commandTimeout: 60_000 })
  const { clock, engine, store, runtime } = fixture
  const lease = await lockInOtherProcess(fixture).acquire()
  const waiter = trackPromise(fairLock(fixture).acquire({ leaseTime: 1_000 }))
  await clock.advance(1)
  const [first] = store.read('x').fair?.owners ?? []
  let answer = (): void => undefined
  engine.interceptor = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'fair.acquire') await new Promise<void>((resolve) => (answer = resolve))
    return reply
  }
  await lease.release()
  // The lease expires long before the reply arrives.
  await clock.advance(5_000)
  engine.interceptor = (_operation, run) => run()
  await clock.advance(1_500)
  const blocker = await lockInOtherProcess(fixture).acquire()
  answer()
  await clock.advance(200)
  const [second] = store.read('x').fair?.owners ?? []
  expect(second).not.toBe(first)
  await clock.advance(200)
  const commandsBefore = engine.requests.length
  await fairLock(fixture).forceRelease()
  await clock.advance(0)
  expect(waiter.value).toMatchObject({ owner: second })
  expect(engine.requests.length).toBeGreaterThan(commandsBefore)
  expect(await blocker.release()).toBe('stolen')
  expect(runtime.stats()).toMatchObject({ held: 1, waiting: 0, queues: 0, compensating: 0 })
})

test('tryAcquire() on a fair lock sends one command and does not join the queue', async () => {
  const fixture = runtimeFixture()
  const { engine } = fixture
  await lockInOtherProcess(fixture).acquire()
  expect(await fairLock(fixture).tryAcquire()).toBeNull()
  expect(engine.requests).toMatchObject([{ op: 'fair.acquire', join: false, waitMs: 300_000 }])
})

test('a fair lock waiter that is aborted leaves the queue with one background command', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, store, runtime } = fixture
  await lockInOtherProcess(fixture).acquire()
  const controller = new AbortController()
  const waiter = trackPromise(fairLock(fixture).tryAcquire({ waitTime: 20_000, signal: controller.signal }))
  await clock.advance(10_001)
  controller.abort(new Error('gone'))
  await clock.advance(1)
  expect(waiter.error).toEqual(new Error('gone'))
  const abandons = engine.requests.filter(({ op }) => op === 'fair.abandon')
  // The wait time matches that of the attempts. No attempt is in flight, so no tombstone is needed.
  expect(abandons).toMatchObject([{ waitMs: 20_000, tombstoneMs: 0 }])
  expect(store.read('x')).not.toHaveProperty('fair')
  expect(runtime.stats()).toMatchObject({ waiting: 0, queues: 0, compensating: 0 })
})

test('a fair lock waiter writes a tombstone when it is aborted while its acquire request is unanswered', async () => {
  const fixture = runtimeFixture({ commandTimeout: 100 })
  const { clock, engine, store } = fixture
  await lockInOtherProcess(fixture).acquire()
  const controller = new AbortController()
  const waiter = trackPromise(fairLock(fixture).acquire({ signal: controller.signal }))
  await clock.advance(1)
  const [owner] = store.read('x').fair?.owners ?? []
  engine.interceptor = (operation, run, delivery) => {
    if (operation.op !== 'fair.acquire') return run()
    delivery.sends += 1
    return new Promise(() => undefined)
  }
  await clock.advance(5_050)
  controller.abort(new Error('gone'))
  await clock.advance(1)
  expect(waiter).toMatchObject({ settled: true, error: new Error('gone') })
  expect([...store.read('x').tombstones.keys()]).toEqual([owner])
})

test('queue entries of killed processes block a free fair lock for at most 20 s', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const lease = await otherProcessLock(fixture).acquire()
  const dead = Array.from({ length: 20 }, (_, i) => `dead:${i}`)
  const deadlines = new Map(dead.map((owner, i) => [owner, clock.wall() + (i + 1) * 300_000]))
  store.write('x', { ...store.read('x'), fair: { owners: dead, deadlines } })
  const next = trackPromise(fairLock(fixture).acquire())
  await clock.advance(100)
  await lease.release()
  await clock.advance(20_000)
  expect(next.value).toBeDefined()
})

test.each([550, 700, 3_000])(
  'the queue entries of a killed process are removed together shortly before the first expires, after %i ms',
  async (waitMs) => {
    const fixture = runtimeFixture()
    const { clock, store } = fixture
    const dead = Array.from({ length: 20 }, (_, i) => `dead:${i}`)
    const deadlines = new Map(dead.map((owner, i) => [owner, clock.wall() + (i + 1) * waitMs]))
    store.write('x', { ...FREE, fair: { owners: dead, deadlines } })
    const next = trackPromise(fairLock(fixture).acquire())
    await clock.advance(waitMs - 300)
    // Until then, the first entry could belong to a live waiter that polls.
    void fairLock(fixture).tryAcquire({ waitTime: 10 })
    await clock.advance(20)
    expect(store.read('x').fair?.owners[0]).toBe(dead[0])
    await clock.advance(280)
    expect(next.value).toBeDefined()
  },
)

test("skipping a fair lock's first waiter removes every unsubscribed entry of its process, and no other", async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const owners = ['a:1', 'ab:1', 'a:2', 'a:3', 'a:4']
  const deadlines = new Map(owners.map((owner) => [owner, clock.wall() + 60_000]))
  store.listen({ family: 'lock', name: 'x', owner: 'a:3' }, () => undefined)
  store.write('x', { ...FREE, fair: { owners, deadlines } })
  for (let call = 0; call < 2; call++) {
    void fairLock(fixture).tryAcquire({ waitTime: 10 })
    await clock.advance(6_000)
  }
  const { fair } = store.read('x')
  expect([fair?.owners, fair?.deadlines.size]).toEqual([['ab:1', 'a:3'], 2])
})

test('a fair lock waiter on a slow network skips a killed process before its first entry expires', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const dead = ['dead:1', 'dead:2']
  const deadlines = new Map(dead.map((owner, i) => [owner, clock.wall() + (i + 1) * 3_000]))
  store.write('x', { ...FREE, fair: { owners: dead, deadlines } })
  trackPromise(lockThatLosesMessages(fixture).acquire())
  await clock.advance(2_999)
  expect(store.read('x').fair?.owners ?? []).not.toContain('dead:2')
})

test("a fair lock waiter does not poll before the first waiter's entry expires while the lock is held", async () => {
  const fixture = runtimeFixture()
  const { clock, engine, store } = fixture
  await otherProcessLock(fixture).acquire()
  const deadlines = new Map([['dead:1', clock.wall() + 2_000]])
  store.write('x', { ...store.read('x'), fair: { owners: ['dead:1'], deadlines } })
  trackPromise(fairLock(fixture).acquire())
  await clock.advance(1)
  engine.requests.length = 0
  await clock.advance(1_900)
  expect(attemptsOf(engine.requests)).toBe(0)
})

test('frequent callers try to skip a paused fair lock waiter only once every five seconds', async () => {
  const fixture = runtimeFixture()
  const { clock, engine, store } = fixture
  const deadlines = new Map([['paused:1', clock.wall() + 60_000]])
  store.listen({ family: 'lock', name: 'x', owner: 'paused:1' }, () => undefined)
  store.write('x', { ...FREE, fair: { owners: ['paused:1'], deadlines } })
  for (let second = 0; second < 13; second++) {
    void fairLock(fixture).tryAcquire({ waitTime: 10 })
    await clock.advance(1_000)
  }
  expect(engine.requests.filter(({ op }) => op === 'fair.skip')).toHaveLength(2)
})

test('a fair lock waiter is not skipped for the time that the previous first waiter was idle', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const deadlines = new Map([
    ['dead:1', clock.wall() + 4_000],
    ['polling:1', clock.wall() + 60_000],
  ])
  store.write('x', { ...FREE, fair: { owners: [...deadlines.keys()], deadlines } })
  for (let call = 0; call < 2; call++) {
    void fairLock(fixture).tryAcquire({ waitTime: 10 })
    await clock.advance(6_000)
  }
  expect(store.read('x').fair?.owners).toEqual(['polling:1'])
})

test('a fair lock waiter is not skipped for the time that a plain lock held the same name', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const deadlines = new Map([['polling:1', clock.wall() + 60_000]])
  store.write('x', { ...FREE, fair: { owners: ['polling:1'], deadlines } })
  trackPromise(fairLock(fixture).acquire())
  await clock.advance(1)
  await lockInOtherProcess(fixture).acquire({ leaseTime: 6_000 })
  await clock.advance(6_100)
  void fairLock(fixture).tryAcquire({ waitTime: 10 })
  await clock.advance(20)
  expect(store.read('x').fair?.owners[0]).toBe('polling:1')
})

test('a fair lock waiter with a short lease and waitTime is not skipped as soon as its turn comes', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const deadlines = new Map([['polling:1', clock.wall() + 400]])
  store.write('x', { ...FREE, fair: { owners: ['polling:1'], deadlines } })
  for (let call = 0; call < 3; call++) {
    void fairLock(fixture).tryAcquire({ waitTime: 10 })
    await clock.advance(100)
  }
  expect(store.read('x').fair?.owners).toEqual(['polling:1'])
})

test('the first fair lock waiter keeps its position until its deadline when its process is paused but still subscribed', async () => {
  const fixture = runtimeFixture()
  const { clock, store } = fixture
  const lease = await otherProcessLock(fixture).acquire()
  const paused = 'paused:1'
  const wakeups: string[] = []
  store.listen({ family: 'lock', name: 'x', owner: paused }, (notification) => wakeups.push(notification))
  const deadlines = new Map([[paused, clock.wall() + 330_000]])
  store.write('x', { ...store.read('x'), fair: { owners: [paused], deadlines } })
  const next = trackPromise(fairLock(fixture).acquire())
  await clock.advance(100)
  await lease.release()
  await clock.advance(60_000)
  expect([next.settled, store.read('x').fair?.owners[0]]).toEqual([false, paused])
  expect(wakeups.length).toBeGreaterThan(1)
  await clock.advance(300_000)
  expect(next.value).toBeDefined()
})

test('a fair lock waiter renews its entry once in half of its wait', async () => {
  const fixture = runtimeFixture({ fairLockWaitTimeout: 60_000 })
  await otherProcessLock(fixture).acquire({ leaseTime: 3_600_000 })
  void fairLock(fixture).acquire()
  await fixture.clock.advance(110_000)
  const ages = fixture.engine.requests.flatMap((request) =>
    request.op === 'fair.acquire' ? request.entryAgeMs : [],
  )
  expect(ages.filter((ageMs = 0) => ageMs > 30_000)).toEqual([35_000, 35_000, 35_000])
})

describe('near the end of its waitTime, a fair lock waiter', () => {
  /** The waiter's attempts take 100 ms, so its last one starts after 1,800 ms. */
  async function startWaiter(leaseTime = 60_000, slowAttempt = -1) {
    const fixture = runtimeFixture()
    const { clock, engine, store } = fixture
    const lease = await otherProcessLock(fixture).acquire({ leaseTime })
    let attempts = 0
    engine.interceptor = (operation, run) =>
      pause(clock, operation.op === 'fair.acquire' && attempts++ === slowAttempt ? 450 : 100, true).then(run)
    const waiter = trackPromise(fairLock(fixture).tryAcquire({ waitTime: 2_000 }))
    return { ...fixture, lease, waiter, queued: () => store.read('x').fair?.owners.length ?? 0 }
  }

  test.each([-1, 0, 1])(
    'leaves the queue with its last attempt, although attempt %i was slow',
    async (slow) => {
      const { clock, engine, runtime, waiter, queued } = await startWaiter(undefined, slow)
      await clock.advance(1_890)
      expect(queued()).toBe(1)
      await clock.advance(20)
      expect([queued(), waiter.settled]).toEqual([0, false])
      await clock.advance(90)
      expect(waiter).toMatchObject({ settled: true, value: null })
      expect(engine.requests.filter(({ op }) => op === 'fair.abandon')).toEqual([])
      expect(runtime.stats()).toMatchObject({ waiting: 0, queues: 0, compensating: 0 })
    },
  )

  test('wakes the next waiter in time for the expiry when it leaves', async () => {
    const fixture = await startWaiter(2_500)
    await fixture.clock.advance(500)
    const next = trackPromise(otherProcessLock(fixture).acquire())
    await fixture.clock.advance(2_010)
    expect(next.value).toMatchObject({ held: true })
  })

  test.each(['is released', 'expires'])('still gets a lock that %s after it has left', async (event) => {
    const fixture = runtimeFixture()
    const { clock, store } = fixture
    const lease = await otherProcessLock(fixture).acquire({ leaseTime: event === 'expires' ? 1_990 : 60_000 })
    const waiter = trackPromise(fairLock(fixture).tryAcquire({ waitTime: 2_000 }))
    await clock.advance(1_980)
    expect(store.read('x')).not.toHaveProperty('fair')
    if (event === 'is released') await lease.release()
    await clock.advance(15)
    expect(waiter.value).toMatchObject({ held: true })
  })

  test('removes its entry in the background if the last attempt fails', async () => {
    const { clock, engine, queued } = await startWaiter()
    await clock.advance(1_700)
    engine.interceptor = (operation, run) => (operation.op === 'fair.acquire' ? new Promise(() => {}) : run())
    await clock.advance(310)
    expect(queued()).toBe(0)
  })

  test('reports a lock that is free as reserved for the waiter ahead', async () => {
    const fixture = runtimeFixture()
    const lease = await otherProcessLock(fixture).acquire()
    void lockThatLosesMessages(fixture).acquire()
    await fixture.clock.advance(200)
    await lease.release()
    const waiter = trackPromise(fairLock(fixture).acquire({ waitTime: 200 }))
    await fixture.clock.advance(200)
    expect(String(waiter.error)).toContain('is still reserved for an earlier caller')
  })

  test('stays until the end in the queue of a store that orders all waiters', async () => {
    const fixture = runtimeFixture()
    Object.assign(fixture.engine, { traits: { ...fixture.engine.traits, ordered: true } })
    await otherProcessLock(fixture).acquire()
    void fairLock(fixture).tryAcquire({ waitTime: 2_000 })
    await fixture.clock.advance(1_999)
    expect(fixture.store.read('x').fair?.owners).toHaveLength(1)
  })

  test('stays for at least half of a short waitTime', async () => {
    const fixture = runtimeFixture()
    await otherProcessLock(fixture).acquire()
    void fairLock(fixture).tryAcquire({ waitTime: 20 })
    await fixture.clock.advance(7)
    expect(fixture.store.read('x').fair?.owners).toHaveLength(1)
  })
})
