import { describe, expect, test } from 'vitest'
import { collectEvents } from './events.ts'
import type { SemaphoreFactory } from './permits.suite.ts'
import { SHORT_TTL_MS, SHORT_LEASE_MS, type Harness } from './harness.ts'

/** Tests how long permits are held and how the holder learns of their loss. */
export function permitLeases(harness: Harness, semaphore: SemaphoreFactory): void {
  describe('a permit lease', () => {
    harness.slow('a lease with leaseTime expires and its permits become available', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 2 })
      const lease = await mine.acquire(2, { leaseTime: SHORT_LEASE_MS })
      const { signal } = lease
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired' })
      await harness.env.until(async () => (await mine.available()) === 2, 'the permits are back')
      expect(lease.held).toBe(false)
      expect(await lease.release()).toBe('expired')
      expect([await mine.available(), await mine.total()]).toEqual([2, 2])
    })

    harness.slow('a lease without leaseTime is renewed by the watchdog', async () => {
      const mine = await semaphore(
        harness.uniqueName(),
        { permits: 3 },
        { lockWatchdogTimeout: SHORT_TTL_MS },
      )
      const lease = await mine.acquire(2)
      const renewed = collectEvents('holdfast:renew:ok', mine.name)
      // The watchdog renews every third of `lockWatchdogTimeout`.
      await harness.env.until(() => renewed.length > 3, 'the lease outlasts its first TTL')
      expect(lease.held).toBe(true)
      expect(await mine.acquired()).toBe(2)
      expect(await lease.release()).toBe('released')
      expect(await mine.available()).toBe(3)
    })

    harness.slow('a lease is lost if another process releases one of its permits', async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 3 }, { lockWatchdogTimeout: SHORT_TTL_MS })
      const lease = await mine.acquire(2)
      const { signal } = lease
      const [id = ''] = lease.ids
      await (await semaphore(name)).release(id)
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      expect(await lease.release()).toBe('stolen')
      await harness.env.until(async () => (await mine.available()) === 3, 'the other permit is released too')
    })

    test('is lost immediately when its own process releases one of its permits by id, while other leases stay held', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 4 })
      const [lease, other] = [await mine.acquire(2), await mine.acquire()]
      const { signal } = lease
      const [, id = ''] = lease.ids
      await mine.release(id)
      expect([lease.held, other.held]).toEqual([false, true])
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      await expect(mine.releaseAll([...other.ids, id])).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
      await harness.env.until(() => other.held, 'the engine confirms that the other lease is still held')
      expect(await mine.tryRelease([...other.ids, id])).toBe(1)
      expect(other.held).toBe(false)
      expect(await lease.release()).toBe('stolen')
      await harness.env.until(async () => (await mine.available()) === 4, 'the other permit is released too')
    })

    test('expires early if the same process shortens the lease with updateLeaseTime()', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 2 }, { lockWatchdogTimeout: 30_000 })
      for (const options of [{}, { leaseTime: 60_000 }]) {
        const lease = await mine.acquire(options)
        const [id = ''] = lease.ids
        const { signal } = lease
        expect(await mine.updateLeaseTime(id, 200)).toBe(true)
        expect(lease.remaining).toBeLessThan(200)
        await harness.env.until(() => signal.aborted, 'the signal aborts')
        expect(signal.reason).toMatchObject({ reason: 'expired' })
        await harness.env.until(async () => (await mine.available()) === 2, 'the permit is back')
      }
    })

    // On ZooKeeper, only the holder can change a permit's lease.
    if (!harness.sessions)
      harness.slow(
        "with a fixed leaseTime, does not undo another process's updateLeaseTime(), and learns of the end",
        async () => {
          const name = harness.uniqueName()
          const mine = await semaphore(name, { permits: 1 }, { lockWatchdogTimeout: SHORT_TTL_MS })
          const {
            ids: [id = ''],
            signal,
          } = await mine.acquire({ leaseTime: 600_000 })
          expect(await (await semaphore(name)).updateLeaseTime(id, SHORT_TTL_MS / 2)).toBe(true)
          await harness.env.advance(SHORT_TTL_MS)
          await harness.env.until(() => signal.aborted, 'the signal aborts')
          expect(signal.reason).toMatchObject({ reason: 'stolen' })
          expect(await mine.available()).toBe(1)
        },
      )

    test("returns 'stolen' from release() if another process has released its permits", async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 3 })
      const lease = await mine.acquire(2)
      await (await semaphore(name)).releaseAll(lease.ids)
      expect(await lease.release()).toBe('stolen')
      expect(await mine.available()).toBe(3)
    })

    test('can be extended but never shortened by extend()', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 1 })
      const lease = await mine.acquire({ leaseTime: 30_000 })
      const [id = ''] = lease.ids
      await lease.extend(90_000)
      expect(lease.remaining).toBeGreaterThan(harness.guaranteedMs(80_000))
      expect(await mine.remainingTime(id)).toBeGreaterThan(80_000)
      await lease.extend(10_000)
      expect(lease.remaining).toBeGreaterThan(harness.guaranteedMs(80_000))
      expect(await mine.remainingTime(id)).toBeGreaterThan(80_000)
    })

    harness.slow("maxHold ends a lease, and the lease's permit becomes available", async () => {
      const mine = await semaphore(
        harness.uniqueName(),
        { permits: 1 },
        { lockWatchdogTimeout: SHORT_TTL_MS },
      )
      const lease = await mine.acquire({ maxHold: 400 })
      const { signal } = lease
      await harness.env.until(() => signal.aborted, 'the signal aborts')
      expect(signal.reason).toMatchObject({ reason: 'max-hold' })
      await harness.env.until(async () => (await mine.available()) === 1, 'the permit is back')
    })

    harness.slow(
      'is not counted as acquired after it expires, even before any write has removed it',
      async () => {
        const name = harness.uniqueName()
        const mine = await semaphore(name, { permits: 5 })
        const { ids } = await mine.acquire(3, { leaseTime: SHORT_LEASE_MS })
        await mine.acquire({ leaseTime: 600_000 })
        await harness.env.advance(SHORT_LEASE_MS + 50)
        expect([await mine.available(), await mine.acquired(), await mine.total()]).toEqual([4, 1, 5])
        expect(await mine.remainingTime(ids[0] ?? '')).toBe(0)
        await expect(mine.releaseAll(ids)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
        expect([await mine.available(), await mine.total()]).toEqual([4, 5])
      },
    )

    test('serialises to JSON with only the lock name and owner', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 1 })
      const lease = await mine.acquire()
      expect(JSON.parse(JSON.stringify(lease))).toEqual({ lock: mine.name, owner: lease.owner })
    })
  })
}
