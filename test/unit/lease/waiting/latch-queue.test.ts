/** The waiters of a latch in one process share one subscription and one poll. */
import { describe, expect, it } from 'vitest'
import { countDown } from '../../../../src/engine/model/latch.ts'
import { FREE } from '../../../../src/engine/model/state.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { Runtime } from '../../../../src/lease/runtime.ts'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../../../src/options/options.ts'
import { CountDownLatchImpl } from '../../../../src/synchronizers/count-down-latch.ts'
import {
  noConnection,
  runtimeFixture,
  unavailable,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

const IDLE = { held: 0, waiting: 0, queues: 0, pending: 0, compensating: 0 }

function setUp(options: HoldfastOptions = {}) {
  const base = runtimeFixture(options)
  const latch = () => new CountDownLatchImpl(base.runtime, { name: 'x', displayName: 'x' })
  return {
    ...base,
    latch,
    polls: () => base.engine.requests.filter(({ op }) => op === 'latch.inspect').length,
  }
}

function otherProcessLatch({ store, clock }: RuntimeFixture) {
  const runtime = new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock }))
  return new CountDownLatchImpl(runtime, { name: 'x', displayName: 'x' })
}

function setCountSilently({ store }: RuntimeFixture, count: number | undefined): void {
  const value = count === undefined ? undefined : ({ kind: 'count', count } as const)
  store.write('x', { ...store.read('x'), value, expiresAtMs: Infinity })
}

/** Applies the last count-down, but sends no message. */
function finishSilently({ store, clock }: RuntimeFixture): void {
  const operation = { op: 'latch.countDown', name: 'x', request: 'last', requestMs: 120_000 } as const
  store.write('x', countDown(store.read('x'), operation, clock.now()).state)
}

describe('waiting for a latch', () => {
  it('shares each poll among 100 waiters, and resolves all of them when the count reaches zero', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(2)
    const waits = Array.from({ length: 100 }, () => trackPromise(fixture.latch().wait()))
    await fixture.clock.advance(60_000)
    // Two polls on arrival, one after subscribing, then one every five seconds.
    expect(fixture.polls()).toBeLessThan(20)
    expect(fixture.runtime.stats()).toMatchObject({ waiting: 100, queues: 1 })
    await otherProcessLatch(fixture).countDown()
    await fixture.clock.advance(0)
    expect(waits.some(({ settled }) => settled)).toBe(false)
    await otherProcessLatch(fixture).countDown()
    await fixture.clock.advance(0)
    expect(waits.every(({ settled, error }) => settled && error === undefined)).toBe(true)
    expect(fixture.runtime.stats()).toEqual(IDLE)
  })

  it('detects a count of zero within five seconds if no message arrives', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(1)
    const wait = trackPromise(fixture.latch().wait())
    await fixture.clock.advance(100)
    finishSilently(fixture)
    await fixture.clock.advance(5_000)
    expect(wait).toHaveProperty('value')
  })

  it('immediately detects that the count reached zero between the first poll and the subscription', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(1)
    fixture.engine.interceptor = async (operation, run) => {
      const reply = await run()
      if (operation.op === 'latch.inspect' && fixture.polls() === 1) finishSilently(fixture)
      return reply
    }
    const wait = trackPromise(fixture.latch().wait())
    await fixture.clock.advance(0)
    expect(wait).toHaveProperty('value')
  })

  it("does not apply a poll's result to a caller that arrived after the poll started", async () => {
    const fixture = setUp()
    let answer = (): void => undefined
    fixture.engine.interceptor = async (_operation, run) => {
      const reply = await run()
      await new Promise<void>((resolve) => (answer = resolve))
      return reply
    }
    const early = trackPromise(fixture.latch().wait())
    await fixture.clock.advance(0)
    // The latch was open during that poll, but is closed again when the next caller arrives.
    setCountSilently(fixture, 3)
    const late = trackPromise(fixture.latch().wait())
    fixture.engine.interceptor = (_operation, run) => run()
    answer()
    await fixture.clock.advance(0)
    expect([early.settled, late.settled]).toEqual([true, false])
    await otherProcessLatch(fixture).delete()
    await fixture.clock.advance(0)
    expect(late).toHaveProperty('value')
  })

  it('times out each waiter after its own waitTime', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(4)
    const [short, long] = [
      trackPromise(fixture.latch().wait({ waitTime: 1_000 })),
      trackPromise(fixture.latch().tryWait({ waitTime: 2_000 })),
    ]
    const once = trackPromise(fixture.latch().tryWait())
    await fixture.clock.advance(0)
    expect(once.value).toBe(false)
    await fixture.clock.advance(1_000)
    expect(short.error).toMatchObject({ code: 'HOLDFAST_WAIT_TIMEOUT' })
    expect(String(short.error)).toContain('4 to go')
    expect(long.settled).toBe(false)
    await fixture.clock.advance(1_000)
    expect(long.value).toBe(false)
    expect(fixture.runtime.stats()).toEqual(IDLE)
  })

  it('polls at the rate set by pollInterval', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(1)
    void trackPromise(fixture.latch().wait({ pollInterval: 100, waitTime: 10_000 }))
    await fixture.clock.advance(1_000)
    expect(fixture.polls()).toBeGreaterThan(8)
    await fixture.clock.advance(10_000)
  })
})

describe('a latch during an outage', () => {
  it('completes wait() when the engine recovers', async () => {
    const fixture = setUp()
    fixture.engine.interceptor = () => unavailable('not-applied')
    const wait = trackPromise(fixture.latch().wait())
    await fixture.clock.advance(5_000)
    expect(wait.settled).toBe(false)
    fixture.engine.interceptor = (_operation, run) => run()
    await fixture.clock.advance(2_000)
    expect(wait).toHaveProperty('value')
  })

  it('rejects waiters with HOLDFAST_UNAVAILABLE if the engine stays unreachable', async () => {
    const fixture = setUp({ unavailableAfter: 4_000, commandTimeout: 1_000 })
    fixture.engine.interceptor = noConnection
    const waits = [
      trackPromise(fixture.latch().wait()),
      trackPromise(fixture.latch().wait({ waitTime: 500 })),
      trackPromise(fixture.latch().tryWait()),
    ]
    await fixture.clock.advance(10_000)
    for (const { error } of waits)
      expect(error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'not-applied' })
    expect(fixture.runtime.stats()).toEqual(IDLE)
  })

  it('counts a retried countDown() once if its reply is lost', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(3)
    let lost = 0
    fixture.engine.interceptor = async (operation, run, delivery) => {
      if (operation.op !== 'latch.countDown' || lost++ > 2) return run()
      await run()
      delivery.atMostOnce = false
      return unavailable('unknown')
    }
    const down = trackPromise(fixture.latch().countDown())
    await fixture.clock.advance(2_000)
    expect(down.value).toBe(2)
    expect(await otherProcessLatch(fixture).getCount()).toBe(2)
  })

  it('undoes a countDown() whose outcome is unknown, unless that call brought the count to zero', async () => {
    const fixture = setUp()
    fixture.engine.interceptor = async (operation, run) => {
      if (operation.op !== 'latch.countDown') return run()
      await run()
      return unavailable('unknown')
    }
    await otherProcessLatch(fixture).trySetCount(2)
    const first = trackPromise(fixture.latch().countDown())
    await fixture.clock.advance(4_000)
    expect(first.error).toMatchObject({ outcome: 'unknown' })
    expect(await otherProcessLatch(fixture).getCount()).toBe(2)
    await otherProcessLatch(fixture).countDown()
    const last = trackPromise(fixture.latch().countDown())
    await fixture.clock.advance(4_000)
    expect(last.error).toMatchObject({ outcome: 'unknown' })
    expect(await otherProcessLatch(fixture).getCount()).toBe(0)
  })

  it.each([1, 2, 5])(
    'does not undo a countDown() with an unknown outcome after the count is reset to %i',
    async (count) => {
      const fixture = setUp()
      let cancelFails = true
      fixture.engine.interceptor = async (operation, run) => {
        if (operation.op === 'latch.cancel') return cancelFails ? unavailable('not-applied') : run()
        if (operation.op !== 'latch.countDown') return run()
        await run()
        return unavailable('unknown')
      }
      await otherProcessLatch(fixture).trySetCount(3)
      const down = trackPromise(fixture.latch().countDown())
      await fixture.clock.advance(4_000)
      expect(down.error).toMatchObject({ outcome: 'unknown' })
      expect(await otherProcessLatch(fixture).getCount()).toBe(2)
      await otherProcessLatch(fixture).countDown()
      await otherProcessLatch(fixture).countDown()
      await otherProcessLatch(fixture).trySetCount(count)
      cancelFails = false
      await fixture.clock.advance(10_000)
      expect(fixture.runtime.stats()).toEqual(IDLE)
      expect(await otherProcessLatch(fixture).getCount()).toBe(count)
    },
  )

  it('ignores an undone countDown() that reaches the store 100 s late', async () => {
    const fixture = setUp()
    const lateCopy = Promise.withResolvers<() => Promise<unknown>>()
    fixture.engine.interceptor = async (operation, run, delivery) => {
      if (operation.op !== 'latch.countDown') return run()
      delivery.sends += 1
      lateCopy.resolve(run)
      return unavailable('unknown')
    }
    await otherProcessLatch(fixture).trySetCount(2)
    const down = trackPromise(fixture.latch().countDown())
    await fixture.clock.advance(100_000)
    expect(down.error).toMatchObject({ outcome: 'unknown' })
    const deliver = await lateCopy.promise
    expect(await deliver()).toEqual({ outcome: 'dead' })
    expect(await otherProcessLatch(fixture).getCount()).toBe(2)
  })

  it('undoes every countDown() whose outcome is unknown as long as the count has not been set again', async () => {
    const fixture = setUp()
    fixture.engine.interceptor = async (operation, run) => {
      if (operation.op !== 'latch.countDown') return run()
      await run()
      return unavailable('unknown')
    }
    await otherProcessLatch(fixture).trySetCount(9)
    const downs = Array.from({ length: 5 }, () => trackPromise(fixture.latch().countDown()))
    await fixture.clock.advance(10_000)
    for (const { error } of downs) expect(error).toMatchObject({ outcome: 'unknown' })
    expect(await otherProcessLatch(fixture).getCount()).toBe(9)
  })

  it('does not undo trySetCount() or delete() with an unknown outcome, and both can be repeated', async () => {
    const fixture = setUp()
    let lost = true
    fixture.engine.interceptor = async (operation, run) => {
      const reply = await run()
      const ours = operation.op === 'latch.set' || operation.op === 'latch.delete'
      return ours && lost ? unavailable('unknown') : reply
    }
    const setting = trackPromise(fixture.latch().trySetCount(3))
    await fixture.clock.advance(10_000)
    expect(setting.error).toMatchObject({ outcome: 'unknown' })
    expect(await fixture.latch().getCount()).toBe(3)
    const removed = trackPromise(fixture.latch().delete())
    await fixture.clock.advance(10_000)
    expect(removed.error).toMatchObject({ outcome: 'unknown' })
    expect(await fixture.latch().getCount()).toBe(0)
    expect(fixture.runtime.stats()).toEqual(IDLE)
    lost = false
    expect(await fixture.latch().delete()).toBe(false)
    expect([await fixture.latch().trySetCount(4), await fixture.latch().trySetCount(4)]).toEqual([
      true,
      false,
    ])
  })

  it('rejects waiters with HOLDFAST_CLOSED when the runtime closes', async () => {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(1)
    const wait = trackPromise(fixture.latch().wait())
    await fixture.clock.advance(0)
    const closed = trackPromise(fixture.runtime.close(0))
    await fixture.clock.advance(0)
    expect(wait.error).toMatchObject({ code: 'HOLDFAST_CLOSED' })
    expect(closed.settled).toBe(true)
    await expect(fixture.latch().tryWait()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
  })
})

describe('a latch that the store loses', () => {
  async function waiting(pollInterval: number) {
    const fixture = setUp()
    await otherProcessLatch(fixture).trySetCount(1)
    const wait = trackPromise(fixture.latch().wait({ pollInterval }))
    await fixture.clock.advance(100)
    return { ...fixture, wait }
  }

  it('rejects its waiters', async () => {
    const { store, clock, wait } = await waiting(60_000)
    store.write('x', FREE)
    await clock.advance(100_000)
    expect(wait.error).toMatchObject({ code: 'HOLDFAST_LATCH_EXPIRED' })
  })

  it('is not confused with a finish whose round has expired before the next read', async () => {
    const fixture = await waiting(200_000)
    finishSilently(fixture)
    await fixture.clock.advance(300_000)
    expect(fixture.wait).toHaveProperty('value')
  })
})

describe('a latch with a TTL', () => {
  const TTL_MS = 60_000
  const EXPIRED = { code: 'HOLDFAST_LATCH_EXPIRED' }

  /**
   * Starts a wait, and stops 100 ms before the expiry. The waiter's later reads reach the store `delayMs` late, and
   * report, as on Redis, that a finish need not leave a round.
   */
  async function nearExpiry(delayMs: number) {
    const fixture = setUp()
    const other = otherProcessLatch(fixture)
    await other.trySetCount(1, { ttl: TTL_MS })
    const outcome = fixture
      .latch()
      .wait()
      .then(
        () => 'open',
        (error: unknown) => error,
      )
    await fixture.clock.advance(TTL_MS - 100)
    fixture.engine.interceptor = async (_, run) => {
      await new Promise<void>((resolve) => fixture.clock.setTimer(resolve, delayMs))
      return Object.assign({}, await run(), { mayFinishUnseen: true })
    }
    const end = async () => {
      await fixture.clock.advance(10_000)
      return outcome
    }
    return { ...fixture, other, end }
  }

  it.for([0, 500])('rejects at the expiry, if reads take %i ms', async (delayMs) => {
    const { end, polls, runtime } = await nearExpiry(delayMs)
    expect(await end()).toMatchObject(EXPIRED)
    expect(polls()).toBeLessThan(TTL_MS / 5_000 + 16)
    expect(runtime.stats()).toEqual(IDLE)
  })

  it('rejects if the store drops the round between the last two reads', async () => {
    const { store, end } = await nearExpiry(0)
    const state = store.read('x')
    store.write('x', { ...state, round: { id: 'set', undone: 0, endMs: state.expiresAtMs } })
    expect(await end()).toMatchObject(EXPIRED)
  })

  it('opens after the last count-down, even if its message is lost and the next read is too late', async () => {
    const { store, clock, end } = await nearExpiry(500)
    const operation = { op: 'latch.countDown', name: 'x', request: 'last', requestMs: TTL_MS } as const
    store.write('x', countDown(store.read('x'), operation, clock.now()).state)
    expect(await end()).toBe('open')
  })

  it('opens if the count disappears before its expiry, without a message or a round', async () => {
    const fixture = await nearExpiry(0)
    setCountSilently(fixture, undefined)
    expect(await fixture.end()).toBe('open')
  })

  it('opens if only a message tells of the finish, as from Redisson', async () => {
    const fixture = await nearExpiry(500)
    const { round } = fixture.store.read('x')
    await fixture.other.countDown()
    fixture.store.write('x', { ...fixture.store.read('x'), round })
    expect(await fixture.end()).toBe('open')
  })

  it('opens if the waiter looks too late to know', async () => {
    const fixture = await nearExpiry(2_000)
    setCountSilently(fixture, undefined)
    expect(await fixture.end()).toBe('open')
  })
})
