import { describe, expect, test } from 'vitest'
import { constantBackoff, exponentialBackoff, type BackoffPolicy } from '../../src/index.ts'
import { collectEvents, untilAsleep } from './events.ts'
import { eventLoopTurns, TrackedPromise } from './concurrency.ts'
import { commonLockTests } from './common-lock.suite.ts'
import { lockHarness, type Depth, type Harness } from './harness.ts'

/** Declares the contract of the spin lock: the common lock tests without pub/sub, plus backoff. */
export function spinSuite(harness: Harness, depth: Depth = 'complete'): void {
  describe('SpinLock', () => {
    const locks = lockHarness(harness, 'spin')
    commonLockTests(locks, depth)
    noPubSub(harness)
    backoff(harness)
    harness.declareSlowTests()
  })
}

/** A backoff policy that counts its calls. */
class RecordingPolicy implements BackoffPolicy {
  sequences = 0
  pauses = 0
  readonly #ms: (pauses: number) => unknown

  constructor(ms: (pauses: number) => unknown) {
    this.#ms = ms
  }

  sequence() {
    this.sequences += 1
    return { next: () => this.#ms(++this.pauses) as number }
  }
}

/** Tests that a spin lock neither publishes nor subscribes. */
function noPubSub(harness: Harness): void {
  if (harness.timedTests)
    harness.testOnRedis(
      'a spin lock neither subscribes while waiting nor publishes on release() or forceRelease()',
      async () => {
        const name = harness.uniqueName()
        const lock = (await harness.env.holdfast()).spinLock(name)
        const other = (await harness.env.holdfast()).spinLock(name)
        const before = await pubSubCallCounts()
        const lease = await lock.acquire()
        const waiter = other.acquire()
        await harness.env.advance(40)
        await lease.release()
        await waiter
        expect(await lock.forceRelease()).toBe(true)
        expect(await (await lock.acquire({ minHold: 5_000 })).release()).toBe('released')
        expect(await pubSubCallCounts()).toEqual(before)
      },
    )

  const pubSubCallCounts = async () => {
    const { server } = harness
    const calls = server.hasSentinelTraffic
      ? /^cmdstat_(s?subscribe):calls=(\d+)/gm
      : /^cmdstat_(s?publish|s?subscribe):calls=(\d+)/gm
    const info = String(await server.onAllPrimaries('INFO', 'commandstats'))
    return [...info.matchAll(calls)].map(([, ...rest]) => rest)
  }

  // A shared poll reads the row, so it needs no message from the holder.
  if (harness.sharedPoll)
    test("the shared poll wakes a plain lock's waiter when a spin lock of the same name is released", async () => {
      const name = harness.uniqueName()
      const lease = await (await harness.env.holdfast()).spinLock(name).acquire()
      const wakeups = collectEvents('holdfast:wakeup', name)
      const lock = (await harness.env.holdfast()).lock(name)
      const waiter = lock.acquire({ pollInterval: 60_000 })
      await untilAsleep(harness.env, wakeups, () => lock.tryAcquire())
      await lease.release()
      expect((await harness.env.settled(waiter)).held).toBe(true)
      expect(wakeups.at(-1)?.cause).toBe('message')
    })
  else
    harness.timed(
      "a plain lock's waiter gets no message when a spin lock of the same name is released, and detects the release by polling",
      async () => {
        const name = harness.uniqueName()
        const lease = await (await harness.env.holdfast()).spinLock(name).acquire()
        const wakeups = collectEvents('holdfast:wakeup', name)
        const waiter = (await harness.env.holdfast()).lock(name).acquire({ pollInterval: 20 })
        await harness.env.advance(50)
        await lease.release()
        expect((await harness.env.settled(waiter)).held).toBe(true)
        expect(wakeups.map(({ cause }) => cause)).not.toContain('message')
      },
    )
}

/** Tests the delays between attempts. */
function backoff(harness: Harness): void {
  const heldByOther = async (policy?: BackoffPolicy) => {
    const name = harness.uniqueName()
    const lease = await (await harness.env.holdfast()).spinLock(name).acquire()
    const lock = (await harness.env.holdfast()).spinLock(name, { backoff: policy })
    return { name, lease, lock }
  }

  harness.slow(
    'each call that waits for a spin lock restarts the backoff, and a call that does not wait never uses the backoff policy',
    async () => {
      const policy = new RecordingPolicy(() => 50)
      const { name, lease, lock } = await heldByOther(policy)
      const holdfast = await harness.env.holdfast()
      await holdfast.spinLock(harness.uniqueName(), { backoff: policy }).using(() => undefined)
      expect(policy.sequences).toBe(0)
      expect(await lock.tryAcquire()).toBeNull()
      expect(policy.sequences).toBe(0)
      for (const expected of [1, 2]) {
        expect(await harness.env.settled(lock.tryAcquire({ waitTime: 2_000 }))).toBeNull()
        expect(policy.sequences).toBe(expected)
      }
      await lease.release()
      expect(await lock.isLocked()).toBe(false)
      expect(lock.name).toBe(name)
    },
  )

  test('spin lock callers in one process form a queue, and only the first caller polls', async () => {
    const policy = new RecordingPolicy(() => 5)
    const { name, lease, lock } = await heldByOther(policy)
    const order: number[] = []
    const waiters = [0, 1, 2, 3].map((i) => lock.using(() => order.push(i)))
    const wakeups = collectEvents('holdfast:wakeup', name)
    await harness.env.until(() => wakeups.length > 3, 'the first waiter retries')
    expect(policy.sequences).toBe(1)
    await lease.release()
    await harness.env.settled(Promise.all(waiters))
    expect(order).toEqual([0, 1, 2, 3])
  })

  harness.slow('a backoff delay does not extend the wait beyond waitTime', async () => {
    const { lock } = await heldByOther(constantBackoff(60_000))
    const startMs = harness.env.now()
    const attempt = new TrackedPromise(lock.tryAcquire({ waitTime: 2_000 }))
    expect(await harness.env.settled(attempt.promise)).toBeNull()
    const tookMs = harness.env.now() - startMs
    expect(tookMs).toBeGreaterThanOrEqual(1_999)
    // The upper bound holds only on a manual clock.
    if (!harness.realTime) expect(tookMs).toBeLessThanOrEqual(2_010)
  })

  harness.timed('an abort or close() interrupts a backoff delay', async () => {
    const { name } = await heldByOther()
    const holdfast = await harness.env.holdfast()
    const lock = holdfast.spinLock(name, { backoff: constantBackoff(60_000) })
    const controller = new AbortController()
    const aborted = new TrackedPromise(lock.acquire({ signal: controller.signal }))
    await harness.env.advance(20)
    controller.abort(new Error('enough'))
    await expect(aborted.promise).rejects.toThrow('enough')
    const closed = new TrackedPromise(lock.acquire())
    await harness.env.advance(20)
    const closing = holdfast.close({ drain: 0 })
    await expect(closed.promise).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
    await harness.env.settled(closing)
  })

  test('pollInterval caps the backoff delay', async () => {
    const { name, lease, lock } = await heldByOther(constantBackoff(60_000))
    const wakeups = collectEvents('holdfast:wakeup', name)
    const waiter = lock.acquire({ pollInterval: 10 })
    await harness.env.until(() => wakeups.length > 2, 'the waiter polls')
    await lease.release()
    await harness.env.settled(waiter)
  })

  test('a spin lock with the default backoff polls repeatedly', async () => {
    const { name, lease, lock } = await heldByOther()
    const before: number = await harness.env.operationCount()
    const wakeups = collectEvents('holdfast:wakeup', name)
    const waiter = lock.acquire()
    await harness.env.until(() => wakeups.length >= 6, 'the waiter has polled six times')
    expect((await harness.env.operationCount()) - before).toBeGreaterThanOrEqual(6)
    expect(new Set(wakeups.map(({ cause }) => cause))).toEqual(new Set(['poll']))
    await lease.release()
    await harness.env.settled(waiter)
  })

  test.for([
    ['a string', '5', TypeError],
    ['undefined', undefined, TypeError],
    ['NaN', NaN, TypeError],
    ['0', 0, RangeError],
    ['a negative number', -1, RangeError],
    ['Infinity', Infinity, RangeError],
  ] as const)('acquire() rejects if the backoff policy returns %s', async ([, answer, kind]) => {
    const { lock } = await heldByOther(new RecordingPolicy(() => answer))
    await expect(harness.env.settled(lock.acquire())).rejects.toThrow(kind)
    await expect(harness.env.settled(lock.acquire())).rejects.toThrow('A back-off must be')
  })

  test('an error thrown by the backoff policy rejects only the current call, and the next waiter continues', async () => {
    const { lease, lock } = await heldByOther(
      new RecordingPolicy((pauses) => {
        if (pauses === 1) throw new Error('the policy failed')
        return 5
      }),
    )
    const failing = lock.acquire()
    const waiting = lock.acquire()
    await expect(harness.env.settled(failing)).rejects.toThrow('the policy failed')
    await eventLoopTurns(10)
    await lease.release()
    expect((await harness.env.settled(waiting)).held).toBe(true)
  })

  test('spinLock() rejects a backoff option that is not a valid policy', async () => {
    const holdfast = await harness.env.holdfast()
    for (const backoff of [null, 5, 'exponential', {}, { sequence: 1 }])
      expect(() => holdfast.spinLock('x', { backoff: backoff as never })).toThrow(TypeError)
    expect(() => holdfast.spinLock('x', { backOff: exponentialBackoff() } as never)).toThrow(/Unknown key/)
    const { lock } = await heldByOther({ sequence: () => 5 as never })
    await expect(harness.env.settled(lock.acquire())).rejects.toThrow('sequence() must give an object')
  })
}
