/** Bursts and overload, on a server that works through its commands in order. */
import { describe, expect, it } from 'vitest'
import { newDelivery, recordSend } from '../../../../src/engine/delivery.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import type { AcquireOptions, HoldfastOptions } from '../../../../src/options/options.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { SemaphoreImpl } from '../../../../src/synchronizers/semaphore/semaphore.ts'
import { pause } from '../../../../src/util/clock.ts'
import {
  neverReply,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../../support/intercepting-engine.ts'

const WINDOW = 256
const STEP_MS = 100

const nameOf = (operation: Operation) => ('name' in operation ? operation.name : '')

function slowServer(perSecond: number, options: HoldfastOptions = {}) {
  const fixture = runtimeFixture(options)
  const { clock, engine, lock, runtime, store } = fixture
  const server = { perSecond, queue: [] as (() => void)[], loses: (_operation: Operation) => false }
  const direct = new MemoryEngine(store)
  Object.assign(engine, { connected: true })
  engine.interceptor = async (operation, _run, delivery) => {
    recordSend(delivery, clock.now())
    await new Promise<void>((resolve) => server.loses(operation) || server.queue.push(resolve))
    delivery.atMostOnce = true
    return direct.execute(operation, newDelivery())
  }
  const step = () => {
    for (const serve of server.queue.splice(0, (server.perSecond * STEP_MS) / 1_000)) serve()
    clock.setTimer(step, STEP_MS)
  }
  step()
  let itemCount = 0
  return {
    ...fixture,
    server,
    fairLock: new PlainLeaseLock(runtime, { type: 'fair', name: 'x', displayName: 'x' }, true),
    semaphore: new SemaphoreImpl(runtime, { name: 'x', displayName: 'x' }, { permits: 1 }),
    burst: (length: number, acquireOptions: AcquireOptions = {}) =>
      Array.from({ length }, () =>
        trackPromise(lock(`item:${itemCount++}`).using(acquireOptions, () => true)),
      ),
    /** Keeps the server busy with commands that take no line. */
    occupy: (seconds: number) => {
      for (let i = 0; i < seconds * perSecond; i++) trackPromise(lock('other').isLocked())
    },
    served: async <T>(call: Promise<T>) => (await Promise.all([call, clock.advance(STEP_MS)]))[0],
    sent: (op: Operation['op']) => engine.requests.filter((request) => request.op === op).length,
  }
}

const successes = (calls: readonly { value?: unknown }[]) => calls.filter(({ value }) => value).length

describe('a burst of calls for free locks', () => {
  it('succeeds with one acquire each, and a held lease survives it', async () => {
    const { burst, clock, lock, sent, served } = slowServer(400, { lockWatchdogTimeout: 4_000 })
    const lease = await served(lock().acquire())
    const calls = burst(2_000)
    await clock.advance(11_000)
    expect([successes(calls), sent('lock.acquire'), lease.held]).toEqual([2_000, 2_001, true])
  })

  it('succeeds within its waitTime although its callbacks keep the server busy for longer', async () => {
    const { clock, lock, server } = slowServer(500)
    const query = () => new Promise<void>((resolve) => server.queue.push(resolve))
    const work = () => Promise.all(Array.from({ length: 6 }, query))
    const calls = Array.from({ length: 1_200 }, (_, i) =>
      trackPromise(lock(`item:${i}`).using({ waitTime: 10_000 }, work)),
    )
    await clock.advance(25_000)
    expect(successes(calls)).toBe(1_200)
  })

  it('is no outage while the server answers earlier commands of any kind', async () => {
    const { burst, clock, occupy } = slowServer(100, { unavailableAfter: 0 })
    occupy(4)
    const calls = burst(600)
    await clock.advance(17_000)
    expect(successes(calls)).toBe(600)
  })

  it('takes only a few round trips to a distant server', async () => {
    const { burst, clock, engine, sent } = slowServer(0)
    engine.interceptor = (_, run) => pause(clock, 300, false).then(run)
    burst(1_500)
    await clock.advance(600)
    expect(sent('lock.acquire')).toBe(1_500)
  })

  it('is not sent all at once to a server that is fast only at first', async () => {
    const { burst, clock, engine, sent } = slowServer(0)
    engine.interceptor = (operation, run, delivery) =>
      engine.requests.length <= 100 ? run() : neverReply(operation, run, delivery)
    burst(600)
    await clock.advance(0)
    expect(sent('lock.acquire')).toBe(500)
  })

  it('says that a call was not sent when its waitTime ends, and undoes nothing', async () => {
    const { burst, clock, engine, lock } = slowServer(10)
    burst(400)
    const call = trackPromise(lock().acquire({ waitTime: 7_000 }))
    burst(100)
    await clock.advance(7_000)
    expect(call.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' })
    expect(String(call.error)).toContain('7000 ms (waitTime): it was not sent')
    await clock.advance(10_000)
    expect(engine.requests.map(nameOf)).not.toContain('x')
  })
})

describe('beside a burst', () => {
  it('a short call passes the waiting acquires', async () => {
    const { burst, clock } = slowServer(500)
    burst(800)
    const calls = burst(1, { waitTime: 700 })
    await clock.advance(3_000)
    expect(successes(calls)).toBe(1)
  })

  it('a later call without a waitTime does not wait for the whole burst', async () => {
    const { burst, clock, lock } = slowServer(500)
    const calls = burst(1_000)
    const doneBefore = trackPromise(lock().using(() => successes(calls)))
    await clock.advance(5_000)
    expect(doneBefore.value).toBeLessThan(WINDOW)
    expect(successes(calls)).toBe(1_000)
  })

  it('later calls for one lock keep their order', async () => {
    const { burst, clock, fairLock } = slowServer(500)
    burst(300)
    const order: number[] = []
    for (const i of [1, 2, 3]) void fairLock.using(() => order.push(i))
    await clock.advance(3_000)
    expect(order).toEqual([1, 2, 3])
  })

  it('newer calls do not starve the burst', async () => {
    const { burst, clock } = slowServer(500)
    const calls = burst(300)
    for (let step = 0; step < 25; step++) {
      burst(50)
      await clock.advance(STEP_MS)
    }
    expect(successes(calls)).toBe(300)
  })

  it('newer calls take at most a quarter of the turns from a burst', async () => {
    const { burst, clock, engine } = slowServer(500)
    burst(WINDOW + 90)
    burst(100)
    await clock.advance(3_000)
    const names = engine.requests.filter(({ op }) => op === 'lock.acquire').map(nameOf)
    expect(names.slice(WINDOW, WINDOW + 120)).toContain(`item:${WINDOW + 89}`)
  })

  it('a short call does not pass an earlier call for its own lock', async () => {
    const { burst, clock, fairLock } = slowServer(500)
    burst(300)
    const calls = [fairLock.acquire(), fairLock.tryAcquire()].map(trackPromise)
    await clock.advance(2_000)
    expect(calls.map(({ value }) => value && value.held)).toEqual([true, null])
  })

  it('a waiter that has a place in the store does not wait in line again', async () => {
    const { burst, clock, fairLock, served } = slowServer(500)
    await served(fairLock.acquire({ leaseTime: 1_000 }))
    const waiter = trackPromise(fairLock.acquire())
    await clock.advance(800)
    burst(1_000)
    await clock.advance(1_500)
    expect(waiter.value?.held).toBe(true)
  })

  it('calls for other names do not wait behind a busy row', async () => {
    const { burst, clock, runtime, server } = slowServer(100)
    const readLock = new PlainLeaseLock(runtime, { type: 'read', name: 'x', displayName: 'x' }, true)
    server.loses = (operation) => nameOf(operation) === 'x'
    for (let i = 0; i < 300; i++) trackPromise(readLock.acquire())
    const calls = burst(3)
    await clock.advance(2 * STEP_MS)
    expect(successes(calls)).toBe(3)
  })

  it('a frozen cluster node does not hold up the others', async () => {
    const { burst, clock, engine, lock, server } = slowServer(100)
    Object.assign(engine, { serverOf: (name: string) => name.charAt(0) })
    server.loses = (operation) => nameOf(operation) !== 'x'
    burst(300)
    const call = trackPromise(lock().acquire())
    await clock.advance(STEP_MS)
    expect(call.value?.held).toBe(true)
  })
})

describe('short calls', () => {
  it('are all sent at once, also after an earlier call was answered too late', async () => {
    const { burst, clock, occupy, sent } = slowServer(10)
    occupy(5)
    burst(1, { waitTime: 100 })
    await clock.advance(6_000)
    burst(300, { waitTime: 5_000 })
    expect(sent('lock.acquire')).toBe(301)
  })

  it('are all sent at once right after a late reply, if the window had room', async () => {
    const { burst, clock, occupy, sent } = slowServer(10)
    occupy(0.2)
    burst(2, { waitTime: 100 })
    await clock.advance(3 * STEP_MS)
    burst(300, { waitTime: 0 })
    expect(sent('lock.acquire')).toBe(302)
  })

  it.for([500, 2_000])('with a waitTime of %i ms recover from tenfold overload', async (waitTime) => {
    const { burst, clock, runtime, server } = slowServer(60)
    let longestQueue = 0
    for (let step = 0; step < 60; step++) {
      burst(30, { waitTime })
      await clock.advance(STEP_MS)
      longestQueue = Math.max(longestQueue, server.queue.length)
    }
    // Only the calls before the first late reply reach the server unchecked, and their undos do not add to them.
    expect(longestQueue).toBeLessThan(Math.max(WINDOW + 30, 0.4 * waitTime))
    await clock.advance(25_000)
    const calls = burst(3, { waitTime })
    await clock.advance(500)
    expect([successes(calls), runtime.stats().compensating]).toEqual([3, 0])
  })

  it('have their waiting undos sent by close()', async () => {
    const { burst, clock, runtime, sent } = slowServer(10)
    burst(10, { waitTime: 100 })
    burst(300, { waitTime: 500 })
    await clock.advance(1_000)
    expect(sent('lock.release')).toBeLessThan(20)
    void runtime.close()
    await clock.advance(3_000)
    expect(sent('lock.release')).toBe(310)
  })
})

describe('a failure during a burst', () => {
  it('is reported to all calls in the usual time, even if reads are answered', async () => {
    const { burst, clock, occupy, server } = slowServer(10)
    server.loses = ({ op }) => op === 'lock.acquire'
    const calls = burst(400)
    for (let second = 0; second < 13; second++) {
      occupy(0.1)
      await clock.advance(1_000)
    }
    expect(calls.filter(({ error }) => error).length).toBe(400)
  })

  it('counts as an outage only from when the line stopped', async () => {
    const { burst, clock, engine } = slowServer(100, { unavailableAfter: 1_000 })
    const calls = burst(500)
    await clock.advance(2_000)
    const { interceptor } = engine
    engine.interceptor = () => unavailable('not-applied')
    await clock.advance(200)
    engine.interceptor = interceptor
    await clock.advance(10_000)
    expect(successes(calls)).toBe(500)
  })

  it('does not block the line with commands that the client never settles', async () => {
    const { burst, clock, server } = slowServer(1_000)
    server.loses = () => true
    burst(WINDOW)
    server.loses = () => false
    const calls = burst(50)
    await clock.advance(600)
    expect(successes(calls)).toBe(50)
  })
})

describe('a server that is working through earlier commands', () => {
  it.for([
    ['lock', 'lock.acquire', 'lock.release'],
    ['semaphore', 'semaphore.acquire', 'semaphore.end'],
  ] as const)('gets no copy of the acquire, release or undo of a %s', async ([kind, acquire, release]) => {
    const { clock, lock, occupy, runtime, semaphore, sent } = slowServer(10)
    const object = kind === 'lock' ? lock() : semaphore
    occupy(8)
    const call = trackPromise<{ release(): Promise<unknown> }>(object.acquire())
    await clock.advance(9_000)
    occupy(8)
    void call.value?.release()
    trackPromise<unknown>(object.tryAcquire())
    await clock.advance(9_000)
    expect([sent(acquire), sent(release), runtime.stats().compensating]).toEqual([2, 2, 0])
  })

  it('gets no copy of a renewal', async () => {
    const { clock, lock, occupy, sent, served } = slowServer(10)
    await served(lock().acquire())
    occupy(18)
    await clock.advance(19_000)
    expect(sent('lock.renew')).toBe(1)
  })

  it.for(['resent', 'refused'])('gets a second release if the first was %s', async (fault) => {
    const { clock, engine, lock, occupy, sent, served } = slowServer(10)
    const lease = await served(lock().acquire())
    const serve = engine.interceptor
    occupy(8)
    engine.interceptor = async (operation, run, delivery) => {
      const reply = await serve(operation, run, delivery)
      delivery.atMostOnce = fault !== 'resent'
      return fault === 'refused' && sent('lock.release') === 1 ? unavailable('not-applied') : reply
    }
    void lease.release()
    await clock.advance(12_000)
    expect(sent('lock.release')).toBe(2)
  })

  it('gets a copy of a command that it has passed over', async () => {
    const { burst, clock, occupy, sent, server } = slowServer(10)
    server.loses = ({ op }) => op === 'lock.acquire'
    burst(1)
    occupy(8)
    await clock.advance(3_100)
    expect(sent('lock.acquire')).toBe(2)
  })

  it("is told to cancel a plain semaphore's request before it could forget it", async () => {
    const { clock, occupy, semaphore, sent } = slowServer(10)
    occupy(40)
    trackPromise(semaphore.acquire({ waitTime: 60_000 }))
    await clock.advance(31_000)
    expect(sent('semaphore.end')).toBe(1)
  })
})
