import { describe, expect, test } from 'vitest'
import type { ExclusiveLock, Lease } from '../../src/index.ts'
import { collectEvents, onEvent } from './events.ts'
import { eventLoopTurns, TrackedPromise } from './concurrency.ts'
import type { LockHarness } from './harness.ts'

const reason = new Error('the caller has gone')

/** Tests the `signal` option, which cancels a wait but never ends a hold. */
export function aborting({ harness, newLock }: LockHarness): void {
  /**
   * Asserts that an aborted call either got a lease that is still held, or rejected with the abort reason and
   * left the lock free.
   */
  const expectGrantedOrAborted = async (name: string, attempt: Promise<Lease | null>): Promise<string> => {
    const [outcome] = await Promise.allSettled([harness.env.settled(attempt)])
    if (outcome.status === 'fulfilled') {
      expect(outcome.value).toMatchObject({ held: true })
      expect(outcome.value?.signal.aborted).toBe(false)
      await harness.env.advance(20)
      expect(await (await newLock(name)).isHeldBy(outcome.value?.owner ?? '')).toBe(true)
      return 'granted'
    }
    expect(outcome.reason).toBe(reason)
    await harness.env.until(async () => (await harness.env.read(name)) === undefined, 'the lock is released')
    return 'aborted'
  }

  describe.for<[string, (lock: ExclusiveLock, signal: AbortSignal) => Promise<unknown>]>([
    ['acquire', (mine, signal) => mine.acquire({ signal })],
    ['tryAcquire', (mine, signal) => mine.tryAcquire({ signal })],
    ['using', (mine, signal) => mine.using({ signal }, () => 0)],
    ['tryUsing', (mine, signal) => mine.tryUsing({ signal }, () => 0)],
  ])('%s with an already aborted signal', ([, call]) => {
    test('rejects the call with the abort reason and sends nothing', async () => {
      const mine = await newLock(harness.uniqueName())
      const before = await harness.env.operationCount()
      await expect(call(mine, AbortSignal.abort(reason))).rejects.toBe(reason)
      await expect(call(mine, AbortSignal.abort('a string reason'))).rejects.toBe('a string reason')
      await expect(call(mine, AbortSignal.abort())).rejects.toMatchObject({ name: 'AbortError' })
      expect(await harness.env.operationCount()).toBe(before)
    })
  })

  // Every ordering of abort and grant on a free lock (fault I7). Only the memory store can reply within microtasks.
  const microtaskCounts = harness.realTime ? [1, 4, 16] : [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 16]
  test.for<[string, number, number]>([
    ['in the same tick as the call', 0, 0],
    ...microtaskCounts.map((n): [string, number, number] => [`${n} microtasks after the call`, n, 0]),
    ...[1, 2, 3, 5].map((n): [string, number, number] => [`${n} event loop turns after the call`, 0, n]),
  ])(
    'when the signal aborts %s, acquire() rejects unless the lock was already granted',
    async ([, microtasks, macrotasks]) => {
      const name = harness.uniqueName()
      const mine = await newLock(name)
      const controller = new AbortController()
      // The caller owns the lease once this event is published, so any earlier abort must take effect.
      const granted = collectEvents('holdfast:acquire:granted', name)
      const attempt = mine.acquire({ signal: controller.signal })
      for (let i = 0; i < microtasks; i++) await undefined
      await eventLoopTurns(macrotasks)
      controller.abort(reason)
      const expected = granted.length === 0 ? 'aborted' : 'granted'
      expect(await expectGrantedOrAborted(name, attempt)).toBe(expected)
    },
  )

  test('an abort immediately after the grant does not affect the lease', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name)
    const controller = new AbortController()
    const attempt = mine.acquire({ signal: controller.signal })
    void attempt.then(() => {
      controller.abort(reason)
    })
    expect(await expectGrantedOrAborted(name, attempt)).toBe('granted')
  })

  harness.timed('an abort rejects a waiting acquire and does not affect the holder', async () => {
    const name = harness.uniqueName()
    const lease = await (await newLock(name)).acquire()
    const mine = await newLock(name)
    const controller = new AbortController()
    const attempt = new TrackedPromise(mine.acquire({ signal: controller.signal }))
    await harness.env.advance(30)
    controller.abort(reason)
    await expect(attempt.promise).rejects.toBe(reason)
    expect(lease.held).toBe(true)
    await lease.release()
    await harness.untilCleanedUp()
    expect(await (await newLock(name)).tryAcquire()).not.toBeNull()
  })

  if (harness.timedTests)
    test.for(['before', 'after'])(
      "a waiter rejects and leaves the lock free when its signal aborts immediately %s the holder's release",
      async (order) => {
        const name = harness.uniqueName()
        const lease = await (await newLock(name)).acquire()
        const mine = await newLock(name)
        const controller = new AbortController()
        const attempt = mine.acquire({ signal: controller.signal })
        await harness.env.advance(30)
        if (order === 'before') controller.abort(reason)
        const released = lease.release()
        if (order === 'after') controller.abort(reason)
        expect(await expectGrantedOrAborted(name, attempt)).toBe('aborted')
        expect(await released).toBe('released')
      },
    )

  harness.timed(
    'a waiter rejects and leaves the lock free when a listener of the wakeup event aborts its signal',
    async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      const mine = await newLock(name)
      const controller = new AbortController()
      const attempt = new TrackedPromise(mine.acquire({ signal: controller.signal }))
      await harness.env.advance(30)
      const causes: string[] = []
      onEvent('holdfast:wakeup', name, ({ cause }) => {
        causes.push(cause)
        controller.abort(reason)
      })
      await lease.release()
      const outcome = await expectGrantedOrAborted(name, attempt.promise)
      // If the waiter's attempt is in flight during the release, the attempt succeeds without a wake-up.
      expect(outcome).toBe(causes.length > 0 ? 'aborted' : 'granted')
    },
  )

  test('an abort while the using() callback runs does not end the callback or the lease', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name)
    const controller = new AbortController()
    const seen = await mine.using({ signal: controller.signal }, async (lease) => {
      controller.abort(reason)
      await eventLoopTurns()
      return { held: lease.held, aborted: lease.signal.aborted, locked: await mine.isLocked() }
    })
    expect(seen).toEqual({ held: true, aborted: false, locked: true })
  })

  harness.slow('acquire() and tryAcquire() remove their abort listeners when they settle', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name)
    const controller = new AbortController()
    const { signal } = controller
    let listeners = 0
    const add = signal.addEventListener.bind(signal)
    const remove = signal.removeEventListener.bind(signal)
    signal.addEventListener = (...args: Parameters<typeof add>) => {
      listeners += 1
      add(...args)
    }
    signal.removeEventListener = (...args: Parameters<typeof remove>) => {
      listeners -= 1
      remove(...args)
    }
    const lease = await mine.acquire({ signal })
    expect(await mine.tryAcquire({ signal })).toBeNull()
    await expect(harness.env.settled(mine.acquire({ signal, waitTime: 2_000 }))).rejects.toThrow('still held')
    await lease.release()
    expect(listeners).toBe(0)
  })

  harness.timed('one signal aborts all calls that share it', async () => {
    const name = harness.uniqueName()
    await (await newLock(name)).acquire()
    const mine = await newLock(name)
    const controller = new AbortController()
    const attempts = Array.from({ length: 10 }, () => mine.acquire({ signal: controller.signal }))
    await harness.env.advance(30)
    controller.abort(reason)
    const outcomes = await Promise.allSettled(attempts)
    expect(outcomes.map((outcome) => outcome.status === 'rejected' && outcome.reason === reason)).toEqual(
      Array.from({ length: 10 }, () => true),
    )
  })
}
