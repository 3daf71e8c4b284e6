/** Waiters that other processes overtake: when they reserve, what that achieves, and how the reservation ends. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ManualClock } from '../../../../src/util/clock.js'
import { MemoryStore } from '../../../../src/stores/memory/store.js'
import { constantBackoff, Holdfast } from '../../../../src/index.js'
import { PreparedBackend } from '../../../../src/engine/backend.js'
import { noConnection, StagedEngine, unavailable, watched } from '../../../support/staged-engine.js'

interface Held {
  release(): Promise<unknown>
}
type Acquire = (holdfast: Holdfast, options?: { waitTime?: number; signal?: AbortSignal }) => Promise<Held>

const lock: Acquire = (holdfast, options) => holdfast.lock('x').acquire(options)
const read: Acquire = (holdfast, options) => holdfast.readWriteLock('x').read.acquire(options)
const write: Acquire = (holdfast, options) => holdfast.readWriteLock('x').write.acquire(options)
const bare =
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
  semaphore: bare(4),
  'permit semaphore': leased(4),
}
/** What the other processes take, and what starves beside them. */
const SHARED: Readonly<Record<string, readonly [Acquire, Acquire]>> = {
  'a writer beside readers': [read, write],
  'a large request beside small ones': [bare(1), bare(4)],
  'a large request beside small leased ones': [leased(1), leased(4)],
}

function scene() {
  const clock = new ManualClock()
  const store = new MemoryStore(clock)
  const unrelated = AsyncLocalStorage.snapshot()
  const pause = (ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms))
  const state = { running: true, turns: 0 }
  onTestFinished(() => {
    state.running = false
  })
  /** A process whose commands take `delayMs` to arrive. */
  const start = (delayMs = 0, { messages = true } = {}) => {
    const engine = new StagedEngine(store)
    if (delayMs > 0) engine.direction = (_, run) => pause(delayMs).then(run)
    if (!messages) engine.subscribe = () => ({ live: Promise.resolve(false), close: () => undefined })
    const backing = new PreparedBackend(() => ({
      engine,
      userSupplied: false,
      close: () => Promise.resolve(),
    }))
    return { engine, holdfast: new Holdfast(backing, { clock, identity: false }) }
  }
  /** Acquires again directly after each release. */
  const loop = (acquire: Acquire, holdMs: number, holdfast = start().holdfast): void => {
    void unrelated(async () => {
      while (state.running) {
        const held = await acquire(holdfast)
        state.turns += 1
        await pause(holdMs)
        await held.release()
      }
    })
  }
  /** Three loops whose holds overlap. */
  const overlap = async (acquire: Acquire, holdMs: number): Promise<void> => {
    for (let i = 0; i < 3; i++) {
      loop(acquire, holdMs)
      await clock.advance(holdMs / 3)
    }
  }
  /** Advances the clock until the call has settled, and returns how long that took. */
  const waitOf = async (call: Promise<unknown>, limitMs = 20_000): Promise<number> => {
    const [seen, startMs] = [watched(call), clock.now()]
    while (!seen.settled && clock.now() - startMs < limitMs) await clock.advance(limitMs / 400)
    expect(seen.error).toBeUndefined()
    return clock.now() - startMs
  }
  const reservation = () => store.read('x').reservation
  return { clock, state, start, loop, overlap, waitOf, reservation, unrelated }
}

/** A distant waiter that has reserved the lock, which is held by the caller that overtook it. */
async function reserved(options?: Parameters<Acquire>[1]) {
  const s = scene()
  const [near, far] = [s.start(), s.start(10)]
  const first = await lock(near.holdfast)
  const waiter = watched(lock(far.holdfast, options))
  await s.clock.advance(100)
  await first.release()
  const holder = await lock(near.holdfast)
  await s.clock.advance(800)
  expect(s.reservation()).toBeUndefined()
  await s.clock.advance(200)
  expect(s.reservation()).toBeDefined()
  return { ...s, near, far, waiter, holder }
}

describe.each([true, false])('with messages: %s', (messages) => {
  it.each(Object.entries(EXCLUSIVE))(
    'a distant waiter for a %s is served after about a second',
    async (_, acquire) => {
      const s = scene()
      s.loop(acquire, 100)
      await s.clock.advance(30)
      const { holdfast } = s.start(10, { messages })
      expect(await s.waitOf(acquire(holdfast))).toBeLessThan(2_000)
      await s.clock.advance(20)
      expect(s.reservation()).toBeUndefined()
    },
  )

  it.each(Object.entries(SHARED))('%s is served after about a second', async (_, [small, large]) => {
    const s = scene()
    await s.overlap(small, 300)
    expect(await s.waitOf(large(s.start(10, { messages }).holdfast))).toBeLessThan(2_200)
  })
})

describe('the order', () => {
  it('serves a distant reader beside a writer that loops', async () => {
    const s = scene()
    s.loop(write, 100)
    await s.clock.advance(30)
    expect(await s.waitOf(read(s.start(10).holdfast))).toBeLessThan(1_500)
  })

  it('serves a distant waiter beside a multi-lock that loops', async () => {
    const s = scene()
    s.loop((holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire(), 100)
    await s.clock.advance(30)
    expect(await s.waitOf(lock(s.start(10).holdfast))).toBeLessThan(1_500)
  })

  it('serves a distant waiter beside two callers that hand the lock to each other', async () => {
    const s = scene()
    const { holdfast } = s.start()
    // Each returns only after the other has left the queue.
    const late: Acquire = async () => {
      await new Promise<void>((resolve) => s.clock.setTimer(resolve, 2))
      return holdfast.fencedLock('x').acquire()
    }
    s.loop(late, 6, holdfast)
    s.loop(late, 6, holdfast)
    await s.clock.advance(30)
    expect(await s.waitOf(lock(s.start(10).holdfast))).toBeLessThan(1_500)
  })

  it('serves starving waiters by their waiting time, whatever their distance', async () => {
    const s = scene()
    s.loop(lock, 3_000)
    const served: number[] = []
    for (const delayMs of [40, 30, 20, 10]) {
      await s.clock.advance(600)
      void lock(s.start(delayMs).holdfast).then((held) => {
        served.push(delayMs)
        s.clock.setTimer(() => void held.release(), 200)
      })
    }
    await s.clock.advance(6_000)
    expect(served).toEqual([40, 30, 20, 10])
  })

  it('serves all starving callers of one distant process before a newcomer', async () => {
    const s = scene()
    s.loop(lock, 100)
    await s.clock.advance(30)
    const { holdfast } = s.start(10)
    const calls = Array.from({ length: 5 }, () =>
      holdfast.lock('x', { reentrant: false }).using(() => undefined),
    )
    expect(await s.waitOf(Promise.all(calls))).toBeLessThan(2_000)
  })

  it.each(Object.entries(SHARED))('%s is served although holds take 4.5 s', async (_, [small, large]) => {
    const s = scene()
    await s.overlap(small, 4_500)
    expect(await s.waitOf(large(s.start().holdfast), 40_000)).toBeLessThan(25_000)
  })

  it('serves a distant waiter behind a local request for more permits than exist', async () => {
    const s = scene()
    s.loop(leased(4), 100)
    await s.clock.advance(30)
    const { holdfast } = s.start(10)
    watched(holdfast.permitSemaphore('x').acquire(5))
    await s.clock.advance(100)
    expect(await s.waitOf(leased(1)(holdfast))).toBeLessThan(1_500)
  })

  it('serves a writer although a dead reader is still listed first', async () => {
    const s = scene()
    await s.start().holdfast.readWriteLock('x').read.acquire({ leaseTime: 200 })
    await s.overlap(read, 300)
    expect(await s.waitOf(write(s.start().holdfast))).toBeLessThan(2_000)
  })
})

describe('nothing is reserved', () => {
  const reserves = ({ asked }: StagedEngine) => asked.some(({ op }) => op === 'reservation.set')

  it.each(Object.entries(EXCLUSIVE))('behind one long holder of a %s', async (_, acquire) => {
    const s = scene()
    await acquire(s.start().holdfast)
    const { holdfast, engine } = s.start()
    watched(acquire(holdfast))
    await s.clock.advance(12_000)
    expect(reserves(engine)).toBe(false)
  })

  it('for more permits than exist', async () => {
    const s = scene()
    await s.overlap(leased(1), 300)
    const { holdfast, engine } = s.start()
    watched(holdfast.permitSemaphore('x').acquire(5))
    await s.clock.advance(3_000)
    expect(reserves(engine)).toBe(false)
  })

  it.each<[string, (holdfast: Holdfast) => Promise<unknown>]>([
    ['multi-lock', (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire()],
    ['leader', (holdfast) => holdfast.leader('x').campaign()],
  ])('by a %s', async (_, acquire) => {
    const s = scene()
    s.loop(lock, 100)
    await s.clock.advance(30)
    const { holdfast, engine } = s.start(10)
    const waiter = watched(acquire(holdfast))
    await s.clock.advance(4_000)
    expect([waiter.settled, reserves(engine)]).toEqual([false, false])
  })
})

describe('a reservation', () => {
  it.each(['timeout', 'abort', 'close'] as const)('ends at once on %s', async (cause) => {
    const abort = new AbortController()
    const s = await reserved({ waitTime: cause === 'timeout' ? 1_101 : 60_000, signal: abort.signal })
    if (cause === 'abort') abort.abort(new Error('enough'))
    if (cause === 'close') void s.far.holdfast.close()
    await s.clock.advance(20)
    expect([s.waiter.settled, s.reservation()]).toEqual([true, undefined])
    expect(s.far.holdfast.stats()).toMatchObject({ waiting: 0, queues: 0, compensating: 0 })
  })

  it('ends when its waiter can no longer acquire', async () => {
    const s = await reserved()
    s.far.engine.direction = ({ op }, run) => (op === 'lock.acquire' ? unavailable('not-applied') : run())
    await s.holder.release()
    await s.clock.advance(20)
    expect([s.waiter.settled, s.reservation()]).toEqual([false, undefined])
  })

  it('costs about one command a second behind a long holder, and still counts at its release', async () => {
    const s = await reserved()
    s.far.engine.asked.length = 0
    await s.clock.advance(60_000)
    expect(s.far.engine.asked.length).toBeLessThan(100)
    await s.holder.release()
    const newcomer = watched(lock(s.near.holdfast))
    await s.clock.advance(20)
    expect([s.waiter.settled, newcomer.settled]).toEqual([true, false])
  })

  it('of a dead waiter delays others for at most 2.5 s, and they do not spin', async () => {
    const s = await reserved()
    await s.clock.advance(3_000)
    s.far.engine.direction = noConnection
    await s.clock.advance(10)
    await s.holder.release()
    s.near.engine.asked.length = 0
    const waitedMs = await s.waitOf(lock(s.near.holdfast))
    expect(waitedMs).toBeGreaterThan(1_500)
    expect(waitedMs).toBeLessThanOrEqual(2_500)
    expect(s.near.engine.asked.length).toBeLessThan(8)
  })

  it('does not hold back a re-entry, nor a single attempt on the free lock', async () => {
    const s = await reserved()
    s.far.engine.direction = noConnection
    const nested = await s.near.holdfast.lock('x').acquire({ within: s.holder as never })
    await Promise.all([nested.release(), s.holder.release()])
    expect(await s.near.holdfast.lock('x').tryAcquire()).not.toBeNull()
  })
})

describe.each(Object.entries(SHARED))('the reservation of %s', (_, [small, large]) => {
  /** One small holder remains, which overtook the large waiters. */
  async function blocked(waiters: number) {
    const s = scene()
    const { holdfast } = s.start()
    const first = await s.unrelated(() => small(holdfast))
    const processes = Array.from({ length: waiters }, () => s.start())
    for (const each of processes) {
      watched(large(each.holdfast))
      await s.clock.advance(100)
    }
    const holder = await s.unrelated(() => small(holdfast))
    await first.release()
    await s.clock.advance(1_200 - 100 * waiters)
    return { ...s, holdfast, holder, processes }
  }

  it.each([1, 3])('gives way to a caller that a holder may depend on (%i waiters)', async (waiters) => {
    const s = await blocked(waiters)
    const waitedMs = await s.waitOf(small(s.start().holdfast))
    expect(waitedMs).toBeGreaterThan(500)
    expect(waitedMs).toBeLessThan(1_500)
  })

  it('gives way although very distant waiters keep replacing each other', async () => {
    const s = scene()
    const pause = () => new Promise<void>((resolve) => s.clock.setTimer(resolve, 250))
    await s.unrelated(() => small(s.start().holdfast))
    await s.clock.advance(100)
    for (let i = 0; i < 3; i++) {
      const { engine, holdfast } = s.start()
      engine.direction = (_operation, run) => pause().then(run).finally(pause)
      watched(large(holdfast))
    }
    await s.clock.advance(700)
    await (await s.unrelated(() => small(s.start().holdfast))).release()
    await s.clock.advance(2_000)
    expect(await s.waitOf(small(s.start().holdfast))).toBeLessThan(5_000)
  })

  it('holds back a single attempt only while something is held', async () => {
    const s = await blocked(1)
    for (const { engine } of s.processes) engine.direction = noConnection
    const other = s.start().holdfast
    await expect(small(other, { waitTime: 0 })).rejects.toMatchObject({ code: 'HOLDFAST_WAIT_TIMEOUT' })
    await s.holder.release()
    expect(s.reservation()).toBeDefined()
    await small(other, { waitTime: 0 })
  })
})

describe.each([
  ['semaphore', bare],
  ['permit semaphore', leased],
])('behind a request that a long job blocks, on a %s', (_, permits) => {
  async function blocked() {
    const s = scene()
    await permits(1)(s.start().holdfast)
    await s.overlap(permits(1), 300)
    watched(permits(4)(s.start().holdfast))
    await s.clock.advance(2_000)
    return s
  }

  it('a distant request that fits is served', async () => {
    const s = await blocked()
    // The near callers never let the blocked request keep their permits.
    for (let i = 0; i < 3; i++) s.loop(permits(1), 300)
    expect(await s.waitOf(permits(3)(s.start(10).holdfast))).toBeLessThan(10_000)
  })

  it('a second blocked request gives way too', async () => {
    const s = await blocked()
    s.state.running = false
    await s.clock.advance(6_000)
    await s.waitOf(permits(1)(s.start().holdfast))
    for (const wanted of [3, 3, 4]) watched(permits(wanted)(s.start().holdfast))
    await s.clock.advance(30_000)
    const { holdfast } = s.start(10, { messages: false })
    for (let i = 0; i < 4; i++) {
      const use = permits(1)(holdfast).then((held) => held.release())
      expect(await s.waitOf(use)).toBeLessThan(12_000)
      await s.clock.advance(3_000)
    }
  })
})

describe.each([
  ['semaphore', bare],
  ['permit semaphore', leased],
])('small callers in the process of a large request, on a %s', (_, permits) => {
  /** A long job holds one permit, and a request for all four waits beside local loops. */
  async function blocked({ loops = 1, ownJob = false, messages = true, delayMs = 0 } = {}) {
    const s = scene()
    const { holdfast } = s.start(delayMs, { messages })
    const job = watched(permits(1)(ownJob ? holdfast : s.start().holdfast))
    await s.clock.advance(100)
    const large = watched(permits(4)(holdfast))
    for (let i = 0; i < loops; i++) s.loop(permits(1), 10 + i, holdfast)
    /** The fewest turns of the loops in any of the next seconds. */
    const slowestSecond = async (seconds: number): Promise<number> => {
      const counts: number[] = []
      while (counts.length < seconds) {
        const before = s.state.turns
        await s.clock.advance(1_000)
        counts.push(s.state.turns - before)
      }
      return Math.min(...counts)
    }
    return { ...s, holdfast, job, large, slowestSecond }
  }

  it.each([{ ownJob: true }, { ownJob: false }, { loops: 3 }, { delayMs: 1 }, { messages: false }])(
    'keep running behind a long job, and delay the request by one hold (%o)',
    async (terms) => {
      const s = await blocked(terms)
      expect(await s.slowestSecond(16)).toBeGreaterThan(50)
      for (let i = 0; i < 60 && s.reservation()?.permits !== 4; i++) await s.clock.advance(100)
      await s.clock.advance(100)
      expect([s.large.settled, s.reservation()?.permits]).toEqual([false, 4])
      await s.job.value?.release()
      await s.clock.advance(30)
      expect(s.large.value).toBeDefined()
    },
  )

  it.each([1, 3])(
    'leave other processes held back until the reservation gives way (%i loops)',
    async (loops) => {
      const s = await blocked({ loops, delayMs: 1 })
      await s.clock.advance(1_200)
      const waitedMs = await s.waitOf(permits(1)(s.start().holdfast))
      expect(waitedMs).toBeGreaterThan(500)
      expect(waitedMs).toBeLessThan(1_500)
    },
  )

  it('resume for good when the reservation gives way, if one of them never releases', async () => {
    const s = await blocked()
    await s.clock.advance(1_200)
    expect(await s.waitOf(permits(1)(s.holdfast))).toBeLessThan(100)
    await s.clock.advance(1_000)
    expect(await s.slowestSecond(8)).toBeGreaterThan(50)
  })

  it('are held back by a longer waiter in another process', async () => {
    const s = scene()
    await permits(1)(s.start().holdfast)
    watched(permits(4)(s.start().holdfast))
    await s.clock.advance(600)
    const { holdfast } = s.start()
    watched(permits(4)(holdfast))
    s.loop(permits(1), 10, holdfast)
    await s.clock.advance(500)
    const turns = s.state.turns
    await s.clock.advance(800)
    expect(s.state.turns).toBe(turns)
  })

  it.each([300, 4_500])('do not starve it beside holds of %i ms in all processes', async (holdMs) => {
    const s = scene()
    const { holdfast } = s.start(1)
    for (const each of [holdfast, undefined, holdfast, undefined]) {
      s.loop(permits(1), holdMs, each)
      await s.clock.advance(holdMs / 4)
    }
    const boundMs = Math.max(1_000, holdMs) + 2 * holdMs + 250 + (holdMs > 1_000 ? 5 * holdMs : 0)
    expect(await s.waitOf(permits(4)(holdfast), 60_000)).toBeLessThan(boundMs)
  })
})

it('a round of leases that expire does not keep the reservation from giving way', async () => {
  const s = scene()
  const { holdfast } = s.start(1)
  await leased(1)(s.start().holdfast)
  watched(leased(4)(holdfast))
  const semaphore = holdfast.permitSemaphore('x')
  for (let i = 0; i < 50; i++) watched(semaphore.acquire(3, { leaseTime: 200 }))
  await s.clock.advance(1_500)
  expect(s.reservation()?.permits).toBe(4)
  await s.clock.advance(1_300)
  expect(s.reservation()?.permits).toBeLessThan(1)
})

it('a writer behind one long read holds other readers back once, and is served soon after that read', async () => {
  const s = scene()
  const long = await s.unrelated(() => read(s.start().holdfast))
  s.loop(read, 100)
  const writer = write(s.start().holdfast)
  await s.clock.advance(1_200)
  const turns = s.state.turns
  await s.clock.advance(700)
  expect(s.state.turns).toBe(turns)
  await s.clock.advance(10_000)
  expect(s.state.turns - turns).toBeGreaterThan(90)
  await long.release()
  expect(await s.waitOf(writer)).toBeLessThan(500)
})

it('a reader may read again while a writer has reserved and other readers are held back', async () => {
  const s = scene()
  const { holdfast } = s.start()
  const first = await s.unrelated(() => read(s.start().holdfast))
  watched(write(s.start().holdfast))
  await s.clock.advance(100)
  await read(holdfast)
  await first.release()
  await s.clock.advance(1_000)
  const other = watched(s.unrelated(() => read(holdfast)))
  await s.clock.advance(0)
  const again = watched(read(holdfast))
  await s.clock.advance(0)
  expect([other.settled, again.settled]).toEqual([false, true])
})
