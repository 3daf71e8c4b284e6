/**
 * Reservations by waiters that other processes overtake: when they are made, their effect, and how they end.
 * A "distant" process has a higher latency than its competitors, so it loses every race.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { MemoryStore } from '../../../../src/stores/memory/store.js'
import { constantBackoff, Holdfast } from '../../../../src/index.js'
import { PreparedBackend } from '../../../../src/engine/backend.js'
import {
  noConnection,
  InterceptingEngine,
  unavailable,
  trackPromise,
} from '../../../support/intercepting-engine.js'

interface Held {
  release(): Promise<unknown>
}
type Acquire = (holdfast: Holdfast, options?: { waitTime?: number; signal?: AbortSignal }) => Promise<Held>

const lock: Acquire = (holdfast, options) => holdfast.lock('x').acquire(options)
const read: Acquire = (holdfast, options) => holdfast.readWriteLock('x').read.acquire(options)
const write: Acquire = (holdfast, options) => holdfast.readWriteLock('x').write.acquire(options)
const unleased =
  (permits: number): Acquire =>
  (holdfast, options) =>
    holdfast.semaphore('x', { permits: 4 }).acquire(permits, options)
const leased =
  (permits: number): Acquire =>
  (holdfast, options) =>
    holdfast.permitSemaphore('x', { permits: 4 }).acquire(permits, options)

const EXCLUSIVE: Readonly<Record<string, Acquire>> = {
  lock,
  'lock with a leaseTime': (holdfast) => holdfast.lock('x').acquire({ leaseTime: 60_000 }),
  'fenced lock': (holdfast) => holdfast.fencedLock('x').acquire(),
  'spin lock': (holdfast) => holdfast.spinLock('x', { backoff: constantBackoff(900) }).acquire(),
  mutex: (holdfast) => holdfast.mutex('x').acquire(),
  'write lock': write,
  semaphore: unleased(4),
  'permit semaphore': leased(4),
}
/** Pairs of a shared acquire that other processes repeat, and the acquire that it would starve. */
const SHARED: Readonly<Record<string, readonly [Acquire, Acquire]>> = {
  'a writer competing with readers': [read, write],
  'a large semaphore request competing with small ones': [unleased(1), unleased(4)],
  'a large permit semaphore request competing with small ones': [leased(1), leased(4)],
}

function createFixture() {
  const clock = new ManualClock()
  const store = new MemoryStore(clock)
  const inUnrelatedContext = AsyncLocalStorage.snapshot()
  const pause = (ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms))
  const state = { running: true, iterations: 0 }
  onTestFinished(() => {
    state.running = false
  })
  /** Starts a simulated process whose commands take `delayMs` to arrive. */
  const start = (delayMs = 0, { messages = true } = {}) => {
    const engine = new InterceptingEngine(store)
    if (delayMs > 0) engine.interceptor = (_, run) => pause(delayMs).then(run)
    if (!messages) engine.subscribe = () => ({ live: Promise.resolve(false), close: () => undefined })
    const backend = new PreparedBackend(() => ({
      engine,
      userSupplied: false,
      close: () => Promise.resolve(),
    }))
    return { engine, holdfast: new Holdfast(backend, { clock, identity: false }) }
  }
  /** Acquires again directly after each release. */
  const loop = (acquire: Acquire, holdMs: number, holdfast = start().holdfast): void => {
    void inUnrelatedContext(async () => {
      while (state.running) {
        const held = await acquire(holdfast)
        state.iterations += 1
        await pause(holdMs)
        await held.release()
      }
    })
  }
  /** Starts three loops whose holds overlap. */
  const startOverlappingLoops = async (acquire: Acquire, holdMs: number): Promise<void> => {
    for (let i = 0; i < 3; i++) {
      loop(acquire, holdMs)
      await clock.advance(holdMs / 3)
    }
  }
  /** Advances the clock until the call has settled, and returns how long that took. */
  const timeToSettle = async (call: Promise<unknown>, limitMs = 20_000): Promise<number> => {
    const [seen, startMs] = [trackPromise(call), clock.now()]
    while (!seen.settled && clock.now() - startMs < limitMs) await clock.advance(limitMs / 400)
    expect(seen.error).toBeUndefined()
    return clock.now() - startMs
  }
  const reservation = () => store.read('x').reservation
  return { clock, state, start, loop, startOverlappingLoops, timeToSettle, reservation, inUnrelatedContext }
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
    fixture.loop((holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire(), 100)
    await fixture.clock.advance(30)
    expect(await fixture.timeToSettle(lock(fixture.start(10).holdfast))).toBeLessThan(1_500)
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

  it.each<[string, (holdfast: Holdfast) => Promise<unknown>]>([
    ['multi-lock', (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire()],
    ['leader', (holdfast) => holdfast.leader('x').campaign()],
  ])('by a waiting %s', async (_, acquire) => {
    const fixture = createFixture()
    fixture.loop(lock, 100)
    await fixture.clock.advance(30)
    const { holdfast, engine } = fixture.start(10)
    const waiter = trackPromise(acquire(holdfast))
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
  /** Leaves one small holder that has overtaken the large waiters. */
  async function blocked(waiters: number) {
    const fixture = createFixture()
    const { holdfast } = fixture.start()
    const first = await fixture.inUnrelatedContext(() => small(holdfast))
    const processes = Array.from({ length: waiters }, () => fixture.start())
    for (const each of processes) {
      trackPromise(large(each.holdfast))
      await fixture.clock.advance(100)
    }
    const holder = await fixture.inUnrelatedContext(() => small(holdfast))
    await first.release()
    await fixture.clock.advance(1_200 - 100 * waiters)
    return { ...fixture, holdfast, holder, processes }
  }

  it.each([1, 3])('is suspended after about a second to avoid a deadlock (%i waiters)', async (waiters) => {
    const fixture = await blocked(waiters)
    const waitedMs = await fixture.timeToSettle(small(fixture.start().holdfast))
    expect(waitedMs).toBeGreaterThan(500)
    expect(waitedMs).toBeLessThan(1_500)
  })

  it("is suspended even if high-latency waiters keep replacing each other's reservation", async () => {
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

describe.each([
  ['semaphore', unleased],
  ['permit semaphore', leased],
])('when a long job blocks a request for all permits of a %s', (_, permits) => {
  async function blocked() {
    const fixture = createFixture()
    await permits(1)(fixture.start().holdfast)
    await fixture.startOverlappingLoops(permits(1), 300)
    trackPromise(permits(4)(fixture.start().holdfast))
    await fixture.clock.advance(2_000)
    return fixture
  }

  it('a smaller request on a slow connection is granted if enough permits are free', async () => {
    const fixture = await blocked()
    // Low-latency callers take each permit as soon as it is released.
    for (let i = 0; i < 3; i++) fixture.loop(permits(1), 300)
    expect(await fixture.timeToSettle(permits(3)(fixture.start(10).holdfast))).toBeLessThan(10_000)
  })

  it('additional blocked requests do not starve a small request', async () => {
    const fixture = await blocked()
    fixture.state.running = false
    await fixture.clock.advance(6_000)
    await fixture.timeToSettle(permits(1)(fixture.start().holdfast))
    for (const requested of [3, 3, 4]) trackPromise(permits(requested)(fixture.start().holdfast))
    await fixture.clock.advance(30_000)
    const { holdfast } = fixture.start(10, { messages: false })
    for (let i = 0; i < 4; i++) {
      const use = permits(1)(holdfast).then((held) => held.release())
      expect(await fixture.timeToSettle(use)).toBeLessThan(12_000)
      await fixture.clock.advance(3_000)
    }
  })
})

describe.each([
  ['semaphore', unleased],
  ['permit semaphore', leased],
])('small requests on a %s, while a large request from the same process is waiting,', (_, permits) => {
  /** A long job holds one permit, and a request for all four competes with local loops. */
  async function blocked({ loops = 1, ownJob = false, messages = true, delayMs = 0 } = {}) {
    const fixture = createFixture()
    const { holdfast } = fixture.start(delayMs, { messages })
    const job = trackPromise(permits(1)(ownJob ? holdfast : fixture.start().holdfast))
    await fixture.clock.advance(100)
    const large = trackPromise(permits(4)(holdfast))
    for (let i = 0; i < loops; i++) fixture.loop(permits(1), 10 + i, holdfast)
    /** Advances by `seconds` and returns the lowest number of loop iterations in any one second. */
    const slowestSecond = async (seconds: number): Promise<number> => {
      const counts: number[] = []
      while (counts.length < seconds) {
        const before = fixture.state.iterations
        await fixture.clock.advance(1_000)
        counts.push(fixture.state.iterations - before)
      }
      return Math.min(...counts)
    }
    return { ...fixture, holdfast, job, large, slowestSecond }
  }

  it.each([{ ownJob: true }, { ownJob: false }, { loops: 3 }, { delayMs: 1 }, { messages: false }])(
    'are granted without starving the large request (%o)',
    async (options) => {
      const fixture = await blocked(options)
      expect(await fixture.slowestSecond(16)).toBeGreaterThan(50)
      for (let i = 0; i < 60 && fixture.reservation()?.permits !== 4; i++) await fixture.clock.advance(100)
      await fixture.clock.advance(100)
      expect([fixture.large.settled, fixture.reservation()?.permits]).toEqual([false, 4])
      await fixture.job.value?.release()
      await fixture.clock.advance(30)
      expect(fixture.large.value).toBeDefined()
    },
  )

  it.each([1, 3])(
    'keep other processes blocked until the reservation is suspended (%i loops)',
    async (loops) => {
      const fixture = await blocked({ loops, delayMs: 1 })
      await fixture.clock.advance(1_200)
      const waitedMs = await fixture.timeToSettle(permits(1)(fixture.start().holdfast))
      expect(waitedMs).toBeGreaterThan(500)
      expect(waitedMs).toBeLessThan(1_500)
    },
  )

  it("resume when the large request's reservation is suspended, even if one keeps its permit", async () => {
    const fixture = await blocked()
    await fixture.clock.advance(1_200)
    expect(await fixture.timeToSettle(permits(1)(fixture.holdfast))).toBeLessThan(100)
    await fixture.clock.advance(1_000)
    expect(await fixture.slowestSecond(8)).toBeGreaterThan(50)
  })

  it('are blocked by the reservation of an older waiter in another process', async () => {
    const fixture = createFixture()
    await permits(1)(fixture.start().holdfast)
    trackPromise(permits(4)(fixture.start().holdfast))
    await fixture.clock.advance(600)
    const { holdfast } = fixture.start()
    trackPromise(permits(4)(holdfast))
    fixture.loop(permits(1), 10, holdfast)
    await fixture.clock.advance(500)
    const iterations = fixture.state.iterations
    await fixture.clock.advance(800)
    expect(fixture.state.iterations).toBe(iterations)
  })

  it.each([300, 4_500])(
    'do not starve the large request when all processes hold permits for %i ms',
    async (holdMs) => {
      const fixture = createFixture()
      const { holdfast } = fixture.start(1)
      for (const each of [holdfast, undefined, holdfast, undefined]) {
        fixture.loop(permits(1), holdMs, each)
        await fixture.clock.advance(holdMs / 4)
      }
      const boundMs = Math.max(1_000, holdMs) + 2 * holdMs + 250 + (holdMs > 1_000 ? 5 * holdMs : 0)
      expect(await fixture.timeToSettle(permits(4)(holdfast), 60_000)).toBeLessThan(boundMs)
    },
  )
})

it("a waiter's reservation is suspended on time even while other permit leases keep expiring", async () => {
  const fixture = createFixture()
  const { holdfast } = fixture.start(1)
  await leased(1)(fixture.start().holdfast)
  trackPromise(leased(4)(holdfast))
  const semaphore = holdfast.permitSemaphore('x')
  for (let i = 0; i < 50; i++) trackPromise(semaphore.acquire(3, { leaseTime: 200 }))
  await fixture.clock.advance(1_500)
  expect(fixture.reservation()?.permits).toBe(4)
  await fixture.clock.advance(1_300)
  expect(fixture.reservation()?.permits).toBeLessThan(1)
})

it('a writer that waits for a long-running reader blocks other readers only once, and acquires the lock soon after that reader releases', async () => {
  const fixture = createFixture()
  const long = await fixture.inUnrelatedContext(() => read(fixture.start().holdfast))
  fixture.loop(read, 100)
  const writer = write(fixture.start().holdfast)
  await fixture.clock.advance(1_200)
  const iterations = fixture.state.iterations
  await fixture.clock.advance(700)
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
  await fixture.clock.advance(100)
  await read(holdfast)
  await first.release()
  await fixture.clock.advance(1_000)
  const other = trackPromise(fixture.inUnrelatedContext(() => read(holdfast)))
  await fixture.clock.advance(0)
  const again = trackPromise(read(holdfast))
  await fixture.clock.advance(0)
  expect([other.settled, again.settled]).toEqual([false, true])
})
