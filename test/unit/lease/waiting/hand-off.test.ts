/** Hand-off: a lock passes to the next caller in the same process without becoming free. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { NotHeldError, type AcquireOptions, type HoldfastOptions, type Lease } from '../../../../src/index.ts'
import { pause } from '../../../../src/util/clock.ts'
import { MemoryEngine } from '../../../../src/stores/memory/engine.ts'
import { Runtime } from '../../../../src/lease/runtime.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { resolveHoldfastOptions } from '../../../../src/options/options.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

const commandNames = ({ engine }: RuntimeFixture): readonly string[] =>
  engine.requests.map(({ op }) => op.slice(op.indexOf('.') + 1))

interface Setup {
  readonly holdfast?: HoldfastOptions
  readonly options?: AcquireOptions
  /** Each waiter's `leaseTime` is this much longer than its predecessor's. */
  readonly leaseStepMs?: number
}

/** Acquires a lease, queues `count` waiters behind it, and clears the engine's command log. */
async function heldWithWaiters(count: number, { holdfast, options, leaseStepMs }: Setup = {}) {
  const fixture = runtimeFixture(holdfast)
  const lease = await fixture.lock().acquire(options)
  const optionsAt = (position: number): AcquireOptions | undefined =>
    leaseStepMs === undefined ? options : { leaseTime: (options?.leaseTime ?? 0) + position * leaseStepMs }
  const next = Array.from({ length: count }, (_, i) => trackPromise(fixture.lock().acquire(optionsAt(i + 1))))
  await fixture.clock.advance(5)
  fixture.engine.requests.length = 0
  return { fixture, lease, next }
}

describe('hand-off to the next local waiter', () => {
  it('passes the owner id on in FIFO order without sending a command, and only the last holder releases', async () => {
    const { fixture, lease, next } = await heldWithWaiters(3)
    expect(await lease.release()).toBe('released')
    for (const [i, { owner }] of [lease, lease, lease].entries()) {
      await fixture.clock.advance(0)
      expect(next.map(({ settled }) => settled)).toEqual([0, 1, 2].map((other) => other <= i))
      const nextCaller = next[i]?.value as Lease
      expect(nextCaller).toMatchObject({ held: true, holdCount: 1, owner })
      expect(lease.held).toBe(false)
      expect(commandNames(fixture)).toEqual([])
      expect(await nextCaller.release()).toBe('released')
    }
    expect(commandNames(fixture)).toEqual(['release'])
    expect(fixture.store.read('x').value).toBeUndefined()
    expect(fixture.runtime.stats()).toEqual({ held: 0, waiting: 0, queues: 0, pending: 0, compensating: 0 })
  })

  it('does not happen when the lease is detached', async () => {
    const { fixture, lease, next } = await heldWithWaiters(1)
    await lease.detach({ leaseTime: 60_000 })
    await fixture.clock.advance(0)
    expect(next).toEqual([{ settled: false }])
  })

  it('yields a lease that the watchdog renews and that detects a loss', async () => {
    const { fixture, lease, next } = await heldWithWaiters(1)
    await lease.release()
    await fixture.clock.advance(95_000)
    const nextCaller = next[0]?.value as Lease
    expect(nextCaller.held).toBe(true)
    expect(commandNames(fixture)).toContain('renew')
    await lockInOtherProcess(fixture).forceRelease()
    await fixture.clock.advance(15_000)
    expect(nextCaller.signal.aborted).toBe(true)
    expect(nextCaller.held).toBe(false)
  })

  it('is replaced by a release and an acquire if handOff is false', async () => {
    const { fixture, lease, next } = await heldWithWaiters(2, { holdfast: { handOff: false } })
    await lease.release()
    await fixture.clock.advance(0)
    expect(next[0]?.value).toMatchObject({ held: true })
    expect(commandNames(fixture)).toEqual(['release', 'acquire'])
  })

  it.each([
    ['the holder has a minHold', { minHold: 50 }, ['release', 'acquire']],
    ["the waiter's waitTime has elapsed", { waitTime: 5 }, ['release']],
  ])('is skipped when %s', async (_, options, expected) => {
    const { fixture, lease } = await heldWithWaiters(1, { options })
    await lease.release()
    await fixture.clock.advance(0)
    expect(commandNames(fixture)).toEqual(expected)
  })

  it('is skipped after a release message has arrived, because the lock may have been force-released', async () => {
    const { fixture, lease, next } = await heldWithWaiters(1)
    let answer = (): void => undefined
    fixture.engine.interceptor = async ({ op }, run) => {
      if (op === 'lock.acquire') await new Promise<void>((resolve) => (answer = resolve))
      return run()
    }
    await lockInOtherProcess(fixture).forceRelease()
    expect(await lease.release()).toBe('stolen')
    answer()
    await fixture.clock.advance(0)
    expect(next[0]?.value).toMatchObject({ held: true })
    expect(next[0]?.value).not.toHaveProperty('owner', lease.owner)
  })

  it.each([
    ['before', ['release', 'acquire']],
    ['after', []],
  ])('passes over a waiter that aborts just %s the release', async (when, expected) => {
    const fixture = runtimeFixture()
    const lease = await fixture.lock().acquire()
    const controller = new AbortController()
    const head = trackPromise(fixture.lock().acquire({ signal: controller.signal }))
    const next = trackPromise(fixture.lock().acquire())
    await fixture.clock.advance(5)
    fixture.engine.requests.length = 0
    if (when === 'before') controller.abort(new Error('gone'))
    void lease.release()
    controller.abort(new Error('gone'))
    await fixture.clock.advance(0)
    expect(head.error).toMatchObject({ message: 'gone' })
    expect(next.value).toMatchObject({ held: true })
    expect(commandNames(fixture)).toEqual(expected)
  })
})

/** Acquires with `first`, queues a waiter with `second`, and lets `heldMs` pass. */
async function heldWithWaiter(first: AcquireOptions, second: AcquireOptions, heldMs = 5) {
  const fixture = runtimeFixture()
  const lease = await fixture.lock().acquire(first)
  const next = trackPromise(fixture.lock().acquire(second))
  await fixture.clock.advance(heldMs)
  fixture.engine.requests.length = 0
  const handOff = async (): Promise<Lease> => {
    expect(await lease.release()).toBe('released')
    await fixture.clock.advance(0)
    return next.value as Lease
  }
  return { fixture, lease, handOff }
}

describe('hand-off between callers with the same leaseTime', () => {
  const options = { leaseTime: 2_000 }

  it('sends no command, and the lease ends before the key expires, without a renewal', async () => {
    const { fixture, lease, handOff } = await heldWithWaiter(options, options)
    const nextCaller = await handOff()
    expect(lease.held).toBe(false)
    // 5 ms have elapsed, and 22 ms are the drift allowance.
    expect(nextCaller).toMatchObject({ held: true, remaining: 1_973 })
    expect(fixture.store.read('x').expiresAtMs).toBe(fixture.clock.now() + 1_995)
    const { signal } = nextCaller
    await fixture.clock.advance(1_972)
    expect(signal.aborted).toBe(false)
    await fixture.clock.advance(1)
    expect(signal.reason).toMatchObject({ reason: 'expired' })
    expect(commandNames(fixture)).toEqual([])
  })

  it.each([
    ['1 % has elapsed', { leaseTime: 500 }, { leaseTime: 500 }, []],
    ['more than 1 % has elapsed', { leaseTime: 499 }, { leaseTime: 499 }, ['pass']],
    ['the waiter asks for less', options, { leaseTime: 1_990 }, ['pass']],
    ['the waiter asks for more', options, { leaseTime: 2_001 }, ['pass']],
    ["the key outlasts the waiter's minHold", options, { ...options, minHold: 1_995 }, []],
    ["the key expires before the waiter's minHold", options, { ...options, minHold: 1_996 }, ['pass']],
    ['only the holder is renewed', {}, { leaseTime: 30_000 }, ['pass']],
    ['only the waiter is renewed', { leaseTime: 30_000 }, {}, ['pass']],
  ])('needs a command only if the key does not suit the waiter: %s', async (_, first, second, expected) => {
    const { fixture, handOff } = await heldWithWaiter(first, second)
    expect(await handOff()).toMatchObject({ held: true })
    expect(commandNames(fixture)).toEqual(expected)
  })

  it.each([
    [10, []],
    [11, ['pass']],
  ])('counts the %i ms that the reply took as elapsed', async (delayMs, expected) => {
    const fixture = runtimeFixture()
    fixture.engine.interceptor = async (_operation, run) => {
      fixture.engine.interceptor = (_later, runLater) => runLater()
      const reply = await run()
      await pause(fixture.clock, delayMs, false)
      return reply
    }
    const [first] = [0, 1].map(() => trackPromise(fixture.lock().acquire({ leaseTime: 60_000 })))
    await fixture.clock.advance(delayMs)
    await fixture.clock.advance(0)
    fixture.engine.requests.length = 0
    const firstLease = first?.value as Lease
    void firstLease.release()
    await fixture.clock.advance(0)
    expect(commandNames(fixture)).toEqual(expected)
  })

  it('sets a new TTL if the holder has extended its lease', async () => {
    const { fixture, lease, handOff } = await heldWithWaiter(options, options)
    await lease.extend(60_000)
    await handOff()
    expect(fixture.store.read('x').expiresAtMs).toBe(fixture.clock.now() + 2_000)
  })

  it('leaves the previous holder no way to extend or release the lock', async () => {
    const { fixture, lease, handOff } = await heldWithWaiter(options, options)
    const nextCaller = await handOff()
    await expect(lease.extend(60_000)).rejects.toThrow(NotHeldError)
    await lease.release()
    expect(nextCaller.held).toBe(true)
    expect(commandNames(fixture)).toEqual([])
  })

  it.each([
    ['before', ['pass']],
    ['after', []],
  ])(
    'tells every process that an owner read %s the release no longer holds the lock',
    async (when, expected) => {
      const { fixture, lease, handOff } = await heldWithWaiter(options, options)
      const ownerBefore = when === 'before' ? lease.owner : undefined
      const nextCaller = await handOff()
      expect(commandNames(fixture)).toEqual(expected)
      expect(lease.owner).toBe(ownerBefore ?? lease.owner)
      const lock = lockInOtherProcess(fixture)
      expect(await lock.isHeldBy(lease.owner)).toBe(false)
      expect(await lock.isHeldBy(nextCaller.owner)).toBe(true)
    },
  )

  it("reports 'stolen' at the last release if the key was deleted before the hand-off", async () => {
    const { fixture, handOff } = await heldWithWaiter(options, options)
    fixture.store.write('x', { ...fixture.store.read('x'), value: undefined })
    expect(await (await handOff()).release()).toBe('stolen')
  })

  it('gives the next waiter a new owner id if the acquire was resent, and refuses the late duplicate', async () => {
    const fixture = runtimeFixture()
    let runAgain = (): Promise<unknown> => Promise.resolve()
    fixture.engine.interceptor = async (_operation, run, delivery) => {
      fixture.engine.interceptor = (_later, runLater) => runLater()
      runAgain = run
      const reply = await run()
      delivery.atMostOnce = false
      return reply
    }
    const lease = await fixture.lock().acquire(options)
    const next = trackPromise(fixture.lock().acquire(options))
    await fixture.clock.advance(5)
    await lease.release()
    await fixture.clock.advance(0)
    expect(next.value?.owner).not.toBe(lease.owner)
    expect(await next.value?.release()).toBe('released')
    expect(await runAgain()).toEqual({ outcome: 'dead' })
  })
})

describe('hand-off between callers with different leaseTimes', () => {
  const options = { leaseTime: 2_000 }

  it('replaces the owner with one command, and sets the full new leaseTime', async () => {
    const { fixture, lease, next } = await heldWithWaiters(2, { options, leaseStepMs: 1 })
    await fixture.clock.advance(2)
    expect(await lease.release()).toBe('released')
    await fixture.clock.advance(0)
    const nextCaller = next[0]?.value as Lease
    expect(nextCaller.owner).not.toBe(lease.owner)
    expect(fixture.store.read('x')).toMatchObject({
      value: { counts: new Map([[nextCaller.owner, 1]]) },
      expiresAtMs: fixture.clock.now() + 2_001,
    })
    expect(await nextCaller.release()).toBe('released')
    await fixture.clock.advance(0)
    expect(next[1]?.value).toMatchObject({ held: true })
    expect(commandNames(fixture)).toEqual(['pass', 'pass'])
  })

  it('does not pass the lock back and forth between two callers', async () => {
    const { fixture, lease, next } = await heldWithWaiters(1, { options, leaseStepMs: 1 })
    await lease.release()
    await fixture.clock.advance(0)
    const returningCaller = fixture.lock().acquire(options)
    await fixture.clock.advance(0)
    await next[0]?.value?.release()
    await returningCaller
    expect(commandNames(fixture).filter((name) => name !== 'acquire')).toEqual(['pass', 'release'])
  })

  it("reports 'stolen' to a holder that lost the lock, and the waiter still acquires the lock", async () => {
    const { fixture, lease, next } = await heldWithWaiters(1, { options, leaseStepMs: 1 })
    fixture.store.write('x', { ...fixture.store.read('x'), value: undefined })
    expect(await lease.release()).toBe('stolen')
    await fixture.clock.advance(1_000)
    expect(next[0]?.value).toMatchObject({ held: true })
  })

  it.each([
    ['never arrived', false],
    ['was executed', true],
  ])('leaves exactly one holder after an unanswered hand-off command that %s', async (_, applied) => {
    const { fixture, lease, next } = await heldWithWaiters(1, {
      options: { leaseTime: 60_000 },
      leaseStepMs: 1,
    })
    fixture.engine.interceptor = async (operation, run, delivery) => {
      if (operation.op !== 'lock.pass') return run()
      if (applied) await run()
      return neverReply(operation, run, delivery)
    }
    const release = trackPromise(lease.release())
    await fixture.clock.advance(4_000)
    expect(release.value).toBe(applied ? 'unknown' : 'released')
    const nextCaller = next[0]?.value as Lease
    expect(nextCaller.held).toBe(true)
    expect(fixture.store.read('x').value).toMatchObject({ counts: new Map([[nextCaller.owner, 1]]) })
    await nextCaller.release()
    expect(fixture.store.read('x').value).toBeUndefined()
  })

  it('serves the second waiter if the first aborts while the hand-off command is in flight', async () => {
    const fixture = runtimeFixture()
    const lease = await fixture.lock().acquire({ leaseTime: 1_000 })
    const controller = new AbortController()
    const head = trackPromise(fixture.lock().acquire({ ...options, signal: controller.signal }))
    const next = trackPromise(fixture.lock().acquire(options))
    await fixture.clock.advance(5)
    fixture.engine.interceptor = (operation, run, delivery) =>
      operation.op === 'lock.pass' ? neverReply(operation, run, delivery) : run()
    const release = trackPromise(lease.release())
    await fixture.clock.advance(0)
    fixture.engine.interceptor = (_operation, run) => run()
    controller.abort(new Error('gone'))
    await fixture.clock.advance(100)
    expect(head.error).toMatchObject({ message: 'gone' })
    expect(release.settled).toBe(true)
    expect(next.value).toMatchObject({ held: true })
  })
})

/**
 * Returns a function that is true until the test finishes, so that endless loops do not disturb the next test.
 */
function trackTestRunning(): () => boolean {
  let isRunning = true
  onTestFinished(() => {
    isRunning = false
  })
  return () => isRunning
}

async function lockInLoop(runtime: Runtime, isRunning: () => boolean, work: () => void): Promise<void> {
  const lock = new PlainLeaseLock(runtime, { type: 'lock', name: 'x', displayName: 'x' }, true)
  while (isRunning())
    await lock.using(async () => {
      work()
      await new Promise((resolve) => setImmediate(resolve))
    })
}

describe('while local callers hand a lock to each other, other processes', () => {
  const startLoopingCallers = (
    fixture: RuntimeFixture,
    callers: number,
    served: { count: number },
    options: AcquireOptions,
  ): void => {
    const isRunning = trackTestRunning()
    for (let i = 0; i < callers; i++)
      void (async () => {
        while (isRunning())
          await fixture.lock().using(options, async () => {
            served.count += 1
            await new Promise((resolve) => setImmediate(resolve))
          })
      })()
  }

  it.each([{}, { leaseTime: 2_000 }])(
    'acquire the lock after a bounded number of hand-offs, even if the local callers keep rejoining the queue: %o',
    async (options) => {
      const fixture = runtimeFixture()
      const served = { count: 0 }
      startLoopingCallers(fixture, 5, served, options)
      // Arrive during the first series. Each timer that fired here would give the callers more event-loop turns.
      await fixture.clock.advance(0)
      const otherProcess = trackPromise(lockInOtherProcess(fixture).acquire())
      const before = served.count
      while (!otherProcess.settled) await fixture.clock.advance(1)
      expect(served.count - before).toBeLessThanOrEqual(12)
    },
  )

  it('wait for a longer series, of up to 64 hand-offs, if nobody was waiting after the last one', async () => {
    const fixture = runtimeFixture()
    const served = { count: 0 }
    startLoopingCallers(fixture, 5, served, {})
    while (served.count < 10) await fixture.clock.advance(0)
    const otherProcess = trackPromise(lockInOtherProcess(fixture).acquire())
    const before = served.count
    while (!otherProcess.settled) await fixture.clock.advance(0)
    expect(served.count - before).toBeGreaterThan(12)
    expect(served.count - before).toBeLessThanOrEqual(64)
  })

  it('acquire the lock in round-robin order', async () => {
    const fixture = runtimeFixture()
    const order: number[] = []
    const processes = [0, 1, 2, 3].map(
      () => new Runtime(new MemoryEngine(fixture.store), resolveHoldfastOptions({ clock: fixture.clock })),
    )
    const isRunning = trackTestRunning()
    processes.forEach((runtime, processIndex) => {
      for (let caller = 0; caller < 3; caller++)
        void lockInLoop(runtime, isRunning, () => order.push(processIndex))
    })
    while (order.length < 400) await fixture.clock.advance(1)
    const blocks = order.filter((processIndex, i) => i > 0 && processIndex !== order[i - 1]).slice(20)
    expect(blocks.length).toBeGreaterThan(20)
    for (let i = 0; i + 4 <= blocks.length; i++) expect(new Set(blocks.slice(i, i + 4)).size).toBe(4)
  })

  it.each([{}, { leaseTime: 2_000 }, { leaseTime: 400 }])(
    'acquire the lock within a few milliseconds, however long the local queue is: %o',
    async (options) => {
      const { fixture, lease, next } = await heldWithWaiters(50, { options })
      const otherProcess = trackPromise(lockInOtherProcess(fixture).acquire())
      await fixture.clock.advance(0)
      await lease.release()
      const waits = (): boolean => !otherProcess.settled
      let handOffs = 0
      while (waits()) {
        const nextCaller = next[handOffs]?.value
        await fixture.clock.advance(3)
        if (nextCaller === undefined || !waits()) continue
        handOffs += 1
        await nextCaller.release()
        await fixture.clock.advance(0)
      }
      expect(handOffs).toBeLessThanOrEqual(4)
    },
  )
})
