import { describe, expect, test } from 'vitest'
import { LeaseLostError, type Lease } from '../../src/index.ts'
import { collectEvents, collectWarnings } from './events.ts'
import { eventLoopTurns } from './concurrency.ts'
import { SHORT_LEASE_MS, SHORT_TTL_MS, OTHER_OWNER, valueWhenStolen, type LockHarness } from './harness.ts'
import { stolenEvent } from './event-fields.ts'

/** Tests a lease from its grant to its release or loss. */
export function leases({ harness, kind, newLock }: LockHarness): void {
  const theirs = valueWhenStolen(kind, OTHER_OWNER)

  describe('lease.release()', () => {
    test('returns the same result when repeated, without sending another command', async () => {
      const name = harness.uniqueName()
      const mine = await newLock(name)
      const lease = await mine.acquire()
      const [one, two] = await Promise.all([lease.release(), lease.release()])
      expect([one, two]).toEqual(['released', 'released'])
      const next = await mine.acquire()
      const before = await harness.env.operationCount()
      expect(await lease.release()).toBe('released')
      await lease[Symbol.asyncDispose]()
      expect(await harness.env.operationCount()).toBe(before)
      expect(next.held).toBe(true)
    })

    harness.slow("release() returns 'expired' after expiry and does not affect the next holder", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
      const next = await harness.env.settled((await newLock(name)).acquire({ leaseTime: 60_000 }))
      const before = await harness.env.read(name)
      expect(lease.held).toBe(false)
      expect(await lease.release()).toBe('expired')
      await eventLoopTurns()
      expect((await harness.env.read(name))?.value).toEqual(before?.value)
      expect(next.held).toBe(true)
    })

    harness.slow("release() returns 'expired' after expiry even if the lock is free", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
      await harness.env.until(async () => (await harness.env.read(name)) === undefined, 'the key expires')
      expect(await lease.release()).toBe('expired')
    })

    test("returns 'stolen' if another owner holds the lock, and does not release that owner's lock", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      await harness.env.steal(name, OTHER_OWNER, { kind, ttlMs: 60_000 })
      expect(await lease.release()).toBe('stolen')
      expect(await harness.env.read(name)).toMatchObject({ value: theirs })
    })

    test("returns 'stolen' if the key was deleted before it expired", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      await harness.env.remove(name)
      expect(await lease.release()).toBe('stolen')
      expect(await harness.env.read(name)).toBeUndefined()
    })

    test("returns 'stolen' if the key holds unrelated data, and leaves the data unchanged", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      await harness.env.writeUnrelatedData(name, 'list')
      expect(await lease.release()).toBe('stolen')
      expect(await harness.env.read(name)).toEqual({ value: ['theirs'], ttlMs: -1 })
    })

    harness.slow("release() stops the watchdog's renewals", async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name, { lockWatchdogTimeout: 600 })).acquire()
      await lease.release()
      // Renewals before the release are allowed.
      const renewed = collectEvents('holdfast:renew:ok', name)
      await harness.env.advance(700)
      expect(renewed).toEqual([])
      expect(await harness.env.read(name)).toBeUndefined()
    })
  })

  harness.slow(
    'when a lease expires, its signal aborts, `held` is false and assertHeld() throws',
    async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
      const { signal } = lease
      expect(() => {
        lease.assertHeld()
      }).not.toThrow()
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired', lock: name })
      expect(signal.reason).toBeInstanceOf(LeaseLostError)
      expect(lease).toMatchObject({ held: false, remaining: 0, holdCount: 0 })
      expect(() => {
        lease.assertHeld()
      }).toThrow(LeaseLostError)
    },
  )

  harness.slow('a lease with leaseTime is not renewed', async () => {
    const name = harness.uniqueName()
    const renewed = collectEvents('holdfast:renew:ok', name)
    const mine = await newLock(name, { lockWatchdogTimeout: 300 })
    const lease = await mine.acquire({ leaseTime: SHORT_LEASE_MS })
    await harness.env.until(() => !lease.held, 'the lease expires')
    // On ZooKeeper, confirming the session also counts as a renewal.
    if (!harness.sessions) expect(renewed).toEqual([])
  })

  const thefts: [string, (name: string) => Promise<void>][] = [
    ['another owner holds the lock', (name) => harness.env.steal(name, OTHER_OWNER, { kind, ttlMs: 60_000 })],
    ['the key was deleted', (name) => harness.env.remove(name)],
    ['the key holds unrelated data', (name) => harness.env.writeUnrelatedData(name, 'list')],
  ]
  for (const [what, steal] of thefts) {
    harness.slow(`the next renewal reports the lease as stolen if ${what}`, async () => {
      const name = harness.uniqueName()
      const lost = collectEvents('holdfast:lost', name)
      const lease = await (await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })).acquire()
      const { signal } = lease
      await steal(name)
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ reason: 'stolen' })
      expect(lease.held).toBe(false)
      expect(await lease.release()).toBe('stolen')
      await harness.env.advance(150)
      expect(lost).toEqual([stolenEvent(name, lease.owner)])
    })
  }

  harness.slow(
    "a lease's signal is already aborted if it is first read after the lease has expired",
    async () => {
      const lease = await (await newLock(harness.uniqueName())).acquire({ leaseTime: SHORT_LEASE_MS })
      await harness.env.until(() => !lease.held, 'the lease expires')
      expect(lease.signal.aborted).toBe(true)
      expect(lease.signal.reason).toMatchObject({ reason: 'expired' })
    },
  )

  harness.slow('a lease acquired after an earlier one was lost is renewed normally', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })
    const first = await mine.acquire()
    await harness.env.remove(name)
    await harness.env.until(() => first.signal.aborted, 'the loss is reported')
    const second = await mine.acquire()
    await harness.env.advance(SHORT_TTL_MS + 100)
    expect(second.held).toBe(true)
    expect(await mine.isHeldBy(second.owner)).toBe(true)
  })

  describe('after a release', () => {
    harness.slow('after a release, the signal does not abort but assertHeld() throws', async () => {
      const lease = await (await newLock(harness.uniqueName())).acquire({ leaseTime: SHORT_LEASE_MS })
      const { signal } = lease
      await lease.release()
      await harness.env.advance(SHORT_LEASE_MS + 50)
      expect(signal.aborted).toBe(false)
      expect(lease.signal).toBe(signal)
      expect(() => {
        lease.assertHeld()
      }).toThrow(expect.objectContaining({ code: 'HOLDFAST_NOT_HELD', name: 'NotHeldError' }))
    })

    test("lease.held is false without waiting for the server's reply", async () => {
      const lease = await (await newLock(harness.uniqueName())).acquire()
      const released = lease.release()
      expect(lease).toMatchObject({ held: false, remaining: 0, holdCount: 0 })
      await released
    })

    test('run() and extend() reject with NotHeldError', async () => {
      const lease = await (await newLock(harness.uniqueName())).acquire()
      await lease.release()
      await expect(lease.run(() => 0)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
      await expect(lease.extend(1_000)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
    })
  })

  describe('lease.extend()', () => {
    test('makes the lease last at least the given time from now', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: 5_000 })
      await lease.extend(60_000)
      expect(lease.remaining).toBeGreaterThan(harness.guaranteedMs(50_000))
      expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(50_000)
    })

    test('never shortens the lease', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: 60_000 })
      await lease.extend(1)
      expect(lease.remaining).toBeGreaterThan(harness.guaranteedMs(50_000))
      expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(50_000)
    })

    harness.slow('extend() stops automatic renewal', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })).acquire()
      await lease.extend(SHORT_TTL_MS + 100)
      // Renewals before `extend()` has resolved are allowed.
      const renewed = collectEvents('holdfast:renew:ok', name)
      await harness.env.until(() => lease.signal.aborted, 'the lease expires')
      expect(lease.signal.reason).toMatchObject({ reason: 'expired' })
      if (!harness.sessions) expect(renewed).toEqual([])
      expect(await lease.release()).toBe('expired')
    })

    test('rejects with LeaseLostError if the lock was stolen', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire()
      const { signal } = lease
      await harness.env.steal(name, OTHER_OWNER, { kind, ttlMs: 10_000 })
      await expect(lease.extend(60_000)).rejects.toMatchObject({
        code: 'HOLDFAST_LEASE_LOST',
        reason: 'stolen',
      })
      expect(signal.aborted).toBe(true)
      expect(lease.held).toBe(false)
      const operations = await harness.env.operationCount()
      expect(await lease.release()).toBe('stolen')
      expect(await harness.env.operationCount()).toBe(operations)
      const stored = await harness.env.read(name)
      expect(stored?.value).toEqual(theirs)
      expect(stored?.ttlMs).toBeLessThanOrEqual(10_000)
    })

    harness.slow('extend() rejects after expiry even if the lock is free', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
      await harness.env.until(() => !lease.held, 'the lease expires')
      await expect(lease.extend(1_000)).rejects.toMatchObject({ reason: 'expired' })
      await harness.env.until(async () => (await harness.env.read(name)) === undefined, 'the key expires')
    })
  })

  test.for([{}, { leaseTime: 600_000 }])(
    'a lease with the options %o learns at once of a forced release by its own instance',
    async (options) => {
      const mine = await newLock(harness.uniqueName(), { lockWatchdogTimeout: 600_000 })
      const { signal } = await mine.acquire(options)
      const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve))
      await mine.forceRelease()
      const next = await mine.acquire()
      await harness.woken(aborted)
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      expect(await next.release()).toBe('released')
    },
  )

  harness.slow('a fixed lease learns of a forced release at its next check', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })
    const { signal } = await mine.acquire({ leaseTime: 600_000 })
    await harness.env.advance(SHORT_TTL_MS / 2)
    await (await newLock(name)).forceRelease()
    await harness.env.advance(SHORT_TTL_MS / 3)
    await harness.env.until(() => signal.aborted, 'the signal aborts')
    expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
  })

  harness.slow('a fixed lease ends on time although it is checked', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })
    const { signal } = await mine.acquire({ leaseTime: SHORT_TTL_MS })
    await harness.env.advance(SHORT_TTL_MS + 100)
    expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired' })
    await harness.env.until(async () => !(await mine.isLocked()), 'the lock is free')
  })

  describe('the minHold option', () => {
    harness.slow(
      'a release before minHold keeps the lock held until minHold ends, without renewal',
      async () => {
        const name = harness.uniqueName()
        const renewed = collectEvents('holdfast:renew:ok', name)
        const startMs = harness.env.now()
        const mine = await newLock(name, { lockWatchdogTimeout: 1_500 })
        const lease = await mine.acquire({ minHold: 1_000 })
        expect(await lease.release()).toBe('released')
        expect(lease.held).toBe(false)
        expect((await harness.env.read(name))?.ttlMs).toBeLessThanOrEqual(1_000)
        const next = await harness.env.settled((await newLock(name)).acquire())
        expect(next.held).toBe(true)
        expect(harness.env.now() - startMs).toBeGreaterThanOrEqual(999)
        expect(renewed).toEqual([])
      },
    )

    harness.timed('a release after minHold frees the lock immediately', async () => {
      const name = harness.uniqueName()
      const lease = await (await newLock(name)).acquire({ minHold: 20, leaseTime: 60_000 })
      await harness.env.advance(30)
      expect(await lease.release()).toBe('released')
      expect(await harness.env.read(name)).toBeUndefined()
    })

    // What the store has while the work runs is what a crash leaves.
    if (!harness.sessions) {
      harness.slow('is stored from the grant on, while the lease counts only on its own TTL', async () => {
        const name = harness.uniqueName()
        const mine = await newLock(name, { lockWatchdogTimeout: SHORT_TTL_MS })
        const lease = await mine.acquire({ minHold: 600_000 })
        expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(500_000)
        await harness.env.advance(SHORT_TTL_MS + 100)
        expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(500_000)
        expect(lease.held).toBe(true)
        expect(lease.remaining).toBeLessThanOrEqual(SHORT_TTL_MS)
      })

      if (kind !== 'mutex')
        test('is stored by a nested call', async () => {
          const name = harness.uniqueName()
          const mine = await newLock(name)
          await mine.using(async (within) => {
            await mine.using({ within, minHold: 600_000 }, () => undefined)
            expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(500_000)
          })
        })

      if (kind !== 'read')
        test('is stored for the next caller in the same process, who inherits no waived one', async () => {
          const name = harness.uniqueName()
          const mine = await newLock(name)
          const storedTtl = async () => (await harness.env.read(name))?.ttlMs
          const first = await mine.acquire()
          const second = mine.using({ minHold: 600_000, minHoldOnError: false }, async () => {
            throw new Error('the work failed', { cause: await storedTtl() })
          })
          const ttls = Promise.all([
            second.catch((error: unknown) => (error as Error).cause),
            mine.using(storedTtl),
          ])
          await harness.env.advance(20)
          await first.release()
          const [secondTtl, thirdTtl] = await harness.env.settled(ttls)
          expect(secondTtl).toBeGreaterThan(500_000)
          expect(thirdTtl).toBeLessThanOrEqual(30_000)
        })
    }

    test('does not hide that the lock was stolen', async () => {
      const name = harness.uniqueName()
      const [mine, rival] = [await newLock(name), await newLock(name)]
      const work = mine.using({ minHold: 40_000 }, () => rival.forceRelease())
      await expect(work).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      expect(await mine.tryAcquire()).not.toBeNull()
    })

    test('applies even if the using() callback fails', async () => {
      const name = harness.uniqueName()
      const mine = await newLock(name)
      const work = mine.using({ minHold: 40_000 }, () => Promise.reject(new Error('the work failed')))
      await expect(work).rejects.toThrow('the work failed')
      expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(30_000)
      expect(await mine.tryAcquire()).toBeNull()
    })

    test('applies only after a successful callback when `minHoldOnError` is false', async () => {
      const name = harness.uniqueName()
      const mine = await newLock(name)
      const options = { minHold: 40_000, minHoldOnError: false }
      const fail = (): Promise<never> => Promise.reject(new Error('the work failed'))
      await expect(mine.using(options, fail)).rejects.toThrow('the work failed')
      await expect(mine.tryUsing(options, fail)).rejects.toThrow('the work failed')
      await expect(mine.using({ ...options, minHold: 0 }, fail)).rejects.toThrow('the work failed')
      expect(await harness.env.read(name)).toBeUndefined()
      await mine.using(options, () => undefined)
      expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(30_000)
    })

    if (kind !== 'mutex')
      test('still applies to the outer call when a nested call fails with `minHoldOnError: false`', async () => {
        const name = harness.uniqueName()
        const mine = await newLock(name)
        await mine.using({ minHold: 40_000 }, async (within) => {
          const inside = mine.using({ within, minHold: 50_000, minHoldOnError: false }, () =>
            Promise.reject(new Error('the work failed')),
          )
          await expect(inside).rejects.toThrow('the work failed')
        })
        const ttlMs = (await harness.env.read(name))?.ttlMs
        expect(ttlMs).toBeGreaterThan(30_000)
        expect(ttlMs).toBeLessThanOrEqual(40_000)
      })
  })

  harness.slow("maxHold aborts the lease's signal, but the lock stays held until release()", async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name)
    const lease = await mine.acquire({ maxHold: 100 })
    await harness.env.until(() => lease.signal.aborted, 'the signal aborts')
    expect(lease.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'max-hold' })
    expect(lease.held).toBe(false)
    expect(await mine.isHeldBy(lease.owner)).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await harness.env.read(name)).toBeUndefined()
  })

  harness.slow('after maxHold, a lock that is never released expires on the server', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { lockWatchdogTimeout: 1_000, maxHold: 100 })
    const lease = await mine.acquire()
    await harness.env.settled((await newLock(name)).acquire())
    expect(lease.signal.reason).toMatchObject({ reason: 'max-hold' })
  })

  harness.slow("a call's maxHold overrides the maxHold of the Holdfast instance", async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { maxHold: 50 })
    const lease = await mine.acquire({ maxHold: Infinity })
    await harness.env.advance(120)
    expect(lease.held).toBe(true)
  })

  harness.slow('losing a lease that the caller never checked emits one process warning', async () => {
    const name = harness.uniqueName()
    const warnings = collectWarnings(name)
    await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
    await harness.env.until(() => warnings.length > 0, 'the warning is emitted')
    await harness.env.advance(30)
    expect(warnings).toMatchObject([{ name: 'HoldfastWarning', code: 'HOLDFAST_LEASE_LOST' }])
  })

  const accessors: [string, (lease: Pick<Lease, 'held' | 'signal' | 'assertHeld'>) => unknown][] = [
    ['held', (lease) => lease.held],
    ['signal', (lease) => lease.signal],
    [
      'assertHeld',
      (lease) => {
        lease.assertHeld()
      },
    ],
  ]
  for (const [what, access] of accessors)
    harness.slow(`losing a lease emits no process warning if the caller used lease.${what}`, async () => {
      const name = harness.uniqueName()
      const warnings = collectWarnings(name)
      const lost = collectEvents('holdfast:lost', name)
      const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
      access(lease)
      await harness.env.until(() => lost.length > 0, 'the loss is reported')
      await eventLoopTurns()
      expect(warnings).toEqual([])
    })

  harness.slow('a lease released before it expires emits no process warning', async () => {
    const name = harness.uniqueName()
    const warnings = collectWarnings(name)
    const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_LEASE_MS })
    await lease.release()
    await harness.env.advance(SHORT_LEASE_MS + 50)
    expect(warnings).toEqual([])
  })
}
