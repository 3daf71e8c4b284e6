/**
 * Reservations by waiters that other processes overtake: when they are made, their effect, and how they end.
 * A "distant" process has a higher latency than its competitors, so it loses every race.
 */
import { describe, expect, it } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { constantBackoff } from '../../../../src/index.ts'
import {
  type InterceptingEngine,
  noConnection,
  unavailable,
  trackPromise,
} from '../../../support/intercepting-engine.ts'
import { createFixture, leased, lock, read, unleased, write, type Acquire } from './reserver-fixture.ts'

const EXCLUSIVE: Readonly<Record<string, Acquire>> = {
  lock,
  'lock with a leaseTime': (holdfast, options) =>
    holdfast.lock('x').acquire({ ...options, leaseTime: 60_000 }),
  'fenced lock': (holdfast, options) => holdfast.fencedLock('x').acquire(options),
  'spin lock': (holdfast, options) =>
    holdfast.spinLock('x', { backoff: constantBackoff(900) }).acquire(options),
  mutex: (holdfast, options) => holdfast.mutex('x').acquire(options),
  'write lock': write,
  semaphore: unleased(4),
  'permit semaphore': leased(4),
}
const multi: Acquire = (holdfast, options) =>
  holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire(options)
/** Pairs of a shared acquire that other processes repeat, and the acquire that it would starve. */
const SHARED: Readonly<Record<string, readonly [Acquire, Acquire]>> = {
  'a writer competing with readers': [read, write],
  'a large semaphore request competing with small ones': [unleased(1), unleased(4)],
  'a large permit semaphore request competing with small ones': [leased(1), leased(4)],
}

/** Sets up a distant waiter that has reserved the lock after the current holder overtook it. */
async function reserved(options?: Parameters<Acquire>[1]) {
  const fixture = createFixture()
  const [near, far] = [fixture.start(), fixture.start(10)]
  const first = await lock(near.holdfast)
  const waiter = trackPromise(lock(far.holdfast, options))
  await fixture.clock.advance(100)
  await first.release()
  const holder = await lock(near.holdfast)
  await fixture.clock.advance(800)
  expect(fixture.reservation()).toBeUndefined()
  await fixture.clock.advance(200)
  expect(fixture.reservation()).toBeDefined()
  return { ...fixture, near, far, waiter, holder }
}

describe.each([true, false])('starvation prevention (release messages: %s)', (messages) => {
  it.each(Object.entries(EXCLUSIVE))(
    'a high-latency waiter for a %s is served within 2 s',
    async (_, acquire) => {
      const fixture = createFixture()
      fixture.loop(acquire, 100)
      await fixture.clock.advance(30)
      const { holdfast } = fixture.start(10, { messages })
      expect(await fixture.timeToSettle(acquire(holdfast))).toBeLessThan(2_000)
      await fixture.clock.advance(20)
      expect(fixture.reservation()).toBeUndefined()
    },
  )

  it.each(Object.entries(SHARED))('%s is served within 2.2 s', async (_, [small, large]) => {
    const fixture = createFixture()
    await fixture.startOverlappingLoops(small, 300)
    expect(await fixture.timeToSettle(large(fixture.start(10, { messages }).holdfast))).toBeLessThan(2_200)
  })
})

describe('starvation prevention', () => {
  it('lets a reader on a slow connection acquire the lock while a writer acquires it in a loop', async () => {
    const fixture = createFixture()
    fixture.loop(write, 100)
    await fixture.clock.advance(30)
    expect(await fixture.timeToSettle(read(fixture.start(10).holdfast))).toBeLessThan(1_500)
  })

  it('lets a waiter on a slow connection acquire the lock while a multi-lock acquires it in a loop', async () => {
    const fixture = createFixture()
    fixture.loop(multi, 100)
    await fixture.clock.advance(30)
    expect(await fixture.timeToSettle(lock(fixture.start(10).holdfast))).toBeLessThan(1_500)
  })

  it.each(Object.entries(EXCLUSIVE).filter(([name]) => name !== 'spin lock'))(
    'a process whose subscriber is still connecting gets its turns at a %s',
    async (_, acquire) => {
      const fixture = createFixture()
      fixture.loop(acquire, 1)
      let turns = 0
      const counted: Acquire = (holdfast) => acquire(holdfast).finally(() => (turns += 1))
      fixture.loop(counted, 1, fixture.start(0.5, { connectMs: 900 }).holdfast)
      await fixture.clock.advance(890)
      expect(turns / fixture.state.iterations).toBeGreaterThan(0.1)
    },
  )

  it.each(Object.entries(EXCLUSIVE))(
    'a process whose subscriber connects promptly does not reserve a %s in the meantime',
    async (_, acquire) => {
      const fixture = createFixture()
      fixture.loop(acquire, 1)
      fixture.loop(acquire, 1, fixture.start(0.5, { connectMs: 80 }).holdfast)
      for (let ms = 0; ms < 200; ms++) {
        await fixture.clock.advance(1)
        expect(fixture.reservation()).toBeUndefined()
      }
    },
  )

  it('serves a multi-lock on a slow connection while each member is acquired in a loop', async () => {
    const fixture = createFixture()
    fixture.loop(lock, 100)
    fixture.loop((holdfast) => holdfast.lock('y').acquire(), 130)
    await fixture.clock.advance(30)
    const { holdfast } = fixture.start(10)
    expect(await fixture.timeToSettle(multi(holdfast))).toBeLessThan(6_000)
  })

  it("does not let a waiter's own reservation refuse an attempt that it has passed on the way", async () => {
    const fixture = await reserved()
    const outcomes: unknown[] = []
    fixture.far.engine.interceptor = async ({ op }, run) => {
      if (op !== 'lock.acquire') return run()
      await new Promise<void>((resolve) => fixture.clock.setTimer(resolve, 600))
      const reply = await run()
      outcomes.push((reply as { outcome: string }).outcome)
      return reply
    }
    await fixture.holder.release()
    await fixture.clock.advance(700)
    expect(outcomes).toEqual(['granted'])
  })

  it('lets a waiter on a slow connection acquire the lock while two callers hand it to each other', async () => {
    const fixture = createFixture()
    const { holdfast } = fixture.start()
    // Each caller acquires again only after the other has left the queue.
    const late: Acquire = async () => {
      await new Promise<void>((resolve) => fixture.clock.setTimer(resolve, 2))
      return holdfast.fencedLock('x').acquire()
    }
    fixture.loop(late, 6, holdfast)
    fixture.loop(late, 6, holdfast)
    await fixture.clock.advance(30)
    expect(await fixture.timeToSettle(lock(fixture.start(10).holdfast))).toBeLessThan(1_500)
  })

  it('serves the caller that has waited longest first, regardless of network latency', async () => {
    const fixture = createFixture()
    fixture.loop(lock, 3_000)
    const served: number[] = []
    for (const delayMs of [40, 30, 20, 10]) {
      await fixture.clock.advance(600)
      void lock(fixture.start(delayMs).holdfast).then((held) => {
        served.push(delayMs)
        fixture.clock.setTimer(() => void held.release(), 200)
      })
    }
    await fixture.clock.advance(6_000)
    expect(served).toEqual([40, 30, 20, 10])
  })

  it('serves all waiters of a high-latency process within 2 s', async () => {
    const fixture = createFixture()
    fixture.loop(lock, 100)
    await fixture.clock.advance(30)
    const { holdfast } = fixture.start(10)
    const calls = Array.from({ length: 5 }, () =>
      holdfast.lock('x', { reentrant: false }).using(() => undefined),
    )
    expect(await fixture.timeToSettle(Promise.all(calls))).toBeLessThan(2_000)
  })

  it.each(Object.entries(SHARED))(
    'serves %s at its first try if holders keep leaving',
    async (_, [small, large]) => {
      const fixture = createFixture()
      await fixture.startOverlappingLoops(small, 2_000)
      expect(await fixture.timeToSettle(large(fixture.start().holdfast))).toBeLessThan(3_100)
    },
  )

  it.each([
    ['every 300 ms', [300, 600, 900, 1_200, 1_500, 1_800, 2_100, 2_400, 2_700, 3_000]],
    [
      'every 700 ms, for longer than 5 s',
      [700, 1_400, 2_100, 2_800, 3_500, 4_200, 4_900, 5_600, 6_300, 7_000],
    ],
    ['more and more slowly', [900, 1_700, 3_000, 5_400]],
  ])('serves a writer at its first try if the newest readers leave first, %s', async (_, releaseTimes) => {
    const fixture = createFixture()
    const { holdfast } = fixture.start()
    for (const ms of [...releaseTimes].reverse()) {
      const lease = await fixture.inUnrelatedContext(() => read(holdfast))
      fixture.clock.setTimer(() => void lease.release(), ms)
    }
    fixture.loop(read, 200)
    await fixture.clock.advance(100)
    fixture.loop(read, 200)
    const waitMs = await fixture.timeToSettle(write(fixture.start().holdfast), 40_000)
    expect(waitMs).toBeLessThan(Math.max(...releaseTimes) + 300)
  })

  it.each(Object.entries(SHARED))('serves %s even if each hold takes 4.5 s', async (_, [small, large]) => {
    const fixture = createFixture()
    await fixture.startOverlappingLoops(small, 4_500)
    expect(await fixture.timeToSettle(large(fixture.start().holdfast), 40_000)).toBeLessThan(25_000)
  })

  it('serves a waiter on a slow connection that is queued behind a request for more permits than exist', async () => {
    const fixture = createFixture()
    fixture.loop(leased(4), 100)
    await fixture.clock.advance(30)
    const { holdfast } = fixture.start(10)
    trackPromise(holdfast.permitSemaphore('x').acquire(5))
    await fixture.clock.advance(100)
    expect(await fixture.timeToSettle(leased(1)(holdfast))).toBeLessThan(1_500)
  })

  it("lets a writer acquire the lock even when the lock's first recorded reader has expired", async () => {
    const fixture = createFixture()
    await fixture.start().holdfast.readWriteLock('x').read.acquire({ leaseTime: 200 })
    await fixture.startOverlappingLoops(read, 300)
    expect(await fixture.timeToSettle(write(fixture.start().holdfast))).toBeLessThan(2_000)
  })
})

describe('no anti-starvation reservation is made', () => {
  const hasReserved = ({ requests }: InterceptingEngine) =>
    requests.some(({ op }) => op === 'reservation.set')

  it.each(Object.entries(EXCLUSIVE))(
    'while a single holder keeps a %s for a long time',
    async (_, acquire) => {
      const fixture = createFixture()
      await acquire(fixture.start().holdfast)
      const { holdfast, engine } = fixture.start()
      trackPromise(acquire(holdfast))
      await fixture.clock.advance(12_000)
      expect(hasReserved(engine)).toBe(false)
    },
  )

  it('for a request for more permits than exist', async () => {
    const fixture = createFixture()
    await fixture.startOverlappingLoops(leased(1), 300)
    const { holdfast, engine } = fixture.start()
    trackPromise(holdfast.permitSemaphore('x').acquire(5))
    await fixture.clock.advance(3_000)
    expect(hasReserved(engine)).toBe(false)
  })

  it('by a waiting leader', async () => {
    const fixture = createFixture()
    fixture.loop(lock, 100)
    await fixture.clock.advance(30)
    const { holdfast, engine } = fixture.start(10)
    const waiter = trackPromise(holdfast.leader('x').campaign())
    await fixture.clock.advance(4_000)
    expect([waiter.settled, hasReserved(engine)]).toEqual([false, false])
  })
})

describe("a waiter's anti-starvation reservation", () => {
  it.each(['timeout', 'abort', 'close'] as const)('is removed at once on %s', async (cause) => {
    const abort = new AbortController()
    const fixture = await reserved({ waitTime: cause === 'timeout' ? 1_101 : 60_000, signal: abort.signal })
    if (cause === 'abort') abort.abort(new Error('enough'))
    if (cause === 'close') void fixture.far.holdfast.close()
    await fixture.clock.advance(20)
    expect([fixture.waiter.settled, fixture.reservation()]).toEqual([true, undefined])
    expect(fixture.far.holdfast.stats()).toMatchObject({ waiting: 0, queues: 0, compensating: 0 })
  })

  it('passes to the next waiter of the process as soon as the first one leaves', async () => {
    const fixture = createFixture()
    const [near, far] = [fixture.start(), fixture.start(10)]
    const first = await lock(near.holdfast)
    const leaving = new AbortController()
    trackPromise(lock(far.holdfast, { signal: leaving.signal }))
    // The second waiter starts later than a refresh interval, so its wait is shorter than the last one sent.
    await fixture.clock.advance(2_000)
    trackPromise(lock(far.holdfast))
    await fixture.clock.advance(100)
    await first.release()
    await lock(near.holdfast)
    await fixture.clock.advance(1_500)
    expect(fixture.reservation()).toBeDefined()
    far.engine.requests.length = 0
    leaving.abort()
    await fixture.clock.advance(0)
    expect(far.engine.requests).toContainEqual(expect.objectContaining({ waitedMs: 1_600 }))
  })

  it("is removed when the waiter's acquire attempts fail", async () => {
    const fixture = await reserved()
    fixture.far.engine.interceptor = ({ op }, run) =>
      op === 'lock.acquire' ? unavailable('not-applied') : run()
    await fixture.holder.release()
    await fixture.clock.advance(20)
    expect([fixture.waiter.settled, fixture.reservation()]).toEqual([false, undefined])
  })

  it('costs fewer than 100 commands per minute while the lock stays held, and is still in effect when the lock is released', async () => {
    const fixture = await reserved()
    fixture.far.engine.requests.length = 0
    await fixture.clock.advance(60_000)
    expect(fixture.far.engine.requests.length).toBeLessThan(100)
    await fixture.holder.release()
    const newcomer = trackPromise(lock(fixture.near.holdfast))
    await fixture.clock.advance(20)
    expect([fixture.waiter.settled, newcomer.settled]).toEqual([true, false])
  })

  it("delays other callers by at most 2.5 s when the waiter's process dies, and those callers do not poll in a tight loop", async () => {
    const fixture = await reserved()
    await fixture.clock.advance(3_000)
    fixture.far.engine.interceptor = noConnection
    await fixture.clock.advance(10)
    await fixture.holder.release()
    fixture.near.engine.requests.length = 0
    const waitedMs = await fixture.timeToSettle(lock(fixture.near.holdfast))
    expect(waitedMs).toBeGreaterThan(1_500)
    expect(waitedMs).toBeLessThanOrEqual(2_500)
    expect(fixture.near.engine.requests.length).toBeLessThan(8)
  })

  it('blocks neither a re-entry nor a tryAcquire() of the free lock', async () => {
    const fixture = await reserved()
    fixture.far.engine.interceptor = noConnection
    const nested = await fixture.near.holdfast.lock('x').acquire({ within: fixture.holder as never })
    await Promise.all([nested.release(), fixture.holder.release()])
    expect(await fixture.near.holdfast.lock('x').tryAcquire()).not.toBeNull()
  })
})

describe.each(Object.entries(SHARED))('the anti-starvation reservation of %s', (_, [small, large]) => {
  /** Leaves one small holder, and large waiters that have made a reservation. */
  async function blocked(waiters: number) {
    const fixture = createFixture()
    const { holdfast } = fixture.start()
    let holder = await fixture.inUnrelatedContext(() => small(holdfast))
    const startedMs = fixture.clock.now()
    const processes = Array.from({ length: waiters }, () => fixture.start())
    for (const each of processes) {
      trackPromise(large(each.holdfast))
      await fixture.clock.advance(100)
    }
    // A writer reserves at once, and a request for permits only after it has been overtaken.
    if (small !== read) {
      const first = holder
      holder = await small(holdfast)
      await first.release()
    }
    while (fixture.reservation() === undefined) await fixture.clock.advance(10)
    return { ...fixture, holdfast, holder, processes, startedMs }
  }

  it.each([1, 3])(
    'gives way once its waiter has waited two seconds, to avoid a deadlock (%i waiters)',
    async (waiters) => {
      const { startedMs, ...fixture } = await blocked(waiters)
      const waitedMs = await fixture.timeToSettle(small(fixture.start().holdfast))
      expect(waitedMs).toBeGreaterThan(500)
      expect(fixture.clock.now() - startedMs).toBeLessThan(2_500)
    },
  )

  it("gives way even if high-latency waiters keep replacing each other's reservation", async () => {
    const fixture = createFixture()
    const pause = () => new Promise<void>((resolve) => fixture.clock.setTimer(resolve, 250))
    await fixture.inUnrelatedContext(() => small(fixture.start().holdfast))
    await fixture.clock.advance(100)
    for (let i = 0; i < 3; i++) {
      const { engine, holdfast } = fixture.start()
      engine.interceptor = (_operation, run) => pause().then(run).finally(pause)
      trackPromise(large(holdfast))
    }
    await fixture.clock.advance(700)
    await (await fixture.inUnrelatedContext(() => small(fixture.start().holdfast))).release()
    await fixture.clock.advance(2_000)
    expect(await fixture.timeToSettle(small(fixture.start().holdfast))).toBeLessThan(5_000)
  })

  it('blocks a non-waiting call only while a lease is still held', async () => {
    const fixture = await blocked(1)
    for (const { engine } of fixture.processes) engine.interceptor = noConnection
    const other = fixture.start().holdfast
    await expect(small(other, { waitTime: 0 })).rejects.toMatchObject({ code: 'HOLDFAST_WAIT_TIMEOUT' })
    await fixture.holder.release()
    expect(fixture.reservation()).toBeDefined()
    await small(other, { waitTime: 0 })
  })
})

it("a waiter's reservation gives way on time even while other permit leases keep expiring", async () => {
  const fixture = createFixture()
  const { holdfast } = fixture.start(1)
  await leased(1)(fixture.start().holdfast)
  trackPromise(leased(4)(holdfast))
  const semaphore = holdfast.permitSemaphore('x')
  for (let i = 0; i < 50; i++) trackPromise(semaphore.acquire(3, { leaseTime: 200 }))
  await fixture.clock.advance(1_500)
  expect(fixture.reservation()?.permits).toBe(4)
  await fixture.clock.advance(1_300)
  expect(fixture.reservation()).toBeUndefined()
})

it('a writer that waits for a long-running reader blocks other readers only once, and acquires the lock soon after that reader releases', async () => {
  const fixture = createFixture()
  const long = await fixture.inUnrelatedContext(() => read(fixture.start().holdfast))
  fixture.loop(read, 100)
  const writer = write(fixture.start().holdfast)
  await fixture.clock.advance(200)
  const iterations = fixture.state.iterations
  await fixture.clock.advance(1_700)
  expect(fixture.state.iterations).toBe(iterations)
  await fixture.clock.advance(10_000)
  expect(fixture.state.iterations - iterations).toBeGreaterThan(90)
  await long.release()
  expect(await fixture.timeToSettle(writer)).toBeLessThan(500)
})

it("a reader can re-enter while a writer's reservation blocks new readers", async () => {
  const fixture = createFixture()
  const { holdfast } = fixture.start()
  const first = await fixture.inUnrelatedContext(() => read(fixture.start().holdfast))
  trackPromise(write(fixture.start().holdfast))
  await read(holdfast)
  await fixture.clock.advance(100)
  await first.release()
  const other = trackPromise(fixture.inUnrelatedContext(() => read(holdfast)))
  await fixture.clock.advance(0)
  const again = trackPromise(read(holdfast))
  await fixture.clock.advance(0)
  expect([other.settled, again.settled]).toEqual([false, true])
})

describe('a timeout beside a reservation', () => {
  it.each(Object.entries({ ...EXCLUSIVE, 'multi-lock': multi }))(
    'does not call a free %s held',
    async (_, acquire) => {
      const fixture = createFixture()
      await (await acquire(fixture.start().holdfast)).release()
      const { engine, holdfast } = fixture.start()
      const terms = {
        family: 'lock',
        name: 'x',
        id: 'dead:1',
        waitedMs: 9_000,
        permits: 4,
        ttlMs: 2_000,
      } as const
      await engine.execute({ op: 'reservation.set', ...terms }, newDelivery())
      const calls = [0, 1].map(() => trackPromise(acquire(holdfast, { waitTime: 700 })))
      await fixture.clock.advance(700)
      for (const { error } of calls)
        expect(String(error)).toMatch(/reserved for an earlier caller after waiting 700 ms/)
    },
  )
})

describe('during a pause', () => {
  /** Leaves a pause of several seconds, after a large request has given up behind a long holder. */
  async function paused(small: Acquire, large: Acquire) {
    const fixture = createFixture()
    const long = await fixture.inUnrelatedContext(() => small(fixture.start().holdfast))
    const waiter = trackPromise(large(fixture.start().holdfast, { waitTime: 1_900 }))
    await fixture.clock.advance(100)
    void fixture.inUnrelatedContext(async () => (await small(fixture.start().holdfast)).release())
    await fixture.clock.advance(1_800)
    expect(waiter.settled).toBe(true)
    return { ...fixture, long }
  }

  it.each(Object.entries(SHARED))(
    'a small request can still reserve, after %s',
    async (_, [small, large]) => {
      const fixture = await paused(small, large)
      await fixture.long.release()
      fixture.loop(large, 100)
      await fixture.clock.advance(30)
      expect(await fixture.timeToSettle(small(fixture.start(10).holdfast))).toBeLessThan(1_300)
    },
  )

  it('a reader that its own process held back for a writer is woken when the store refuses that writer', async () => {
    const fixture = await paused(read, write)
    const { holdfast } = fixture.start(10)
    trackPromise(write(holdfast))
    await fixture.clock.advance(55)
    const reader = trackPromise(fixture.inUnrelatedContext(() => read(holdfast)))
    await fixture.clock.advance(30)
    expect(reader.value).toBeDefined()
  })
})

it('a writer behind two readers with holds of 2 s is served at its first try', async () => {
  const fixture = createFixture()
  fixture.loop(read, 2_000)
  await fixture.clock.advance(600)
  fixture.loop(read, 2_000)
  await fixture.clock.advance(100)
  expect(await fixture.timeToSettle(write(fixture.start().holdfast))).toBeLessThan(2_000)
})
