import { describe, expect, test } from 'vitest'
import { collectEvents } from './events.js'
import type { SemaphoreFactory } from './permits.suite.js'
import { SHORT_LEASE_MS, type Harness } from './harness.js'

/** How long permits are held, and how their holders learn that they are not any more. */
export function permitLeases(harness: Harness, semaphore: SemaphoreFactory): void {
  describe('the lease of permits', () => {
    harness.slow('with a lease time ends by itself, for its holder first', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 2 })
      const lease = await mine.acquire(2, { leaseTime: SHORT_LEASE_MS })
      const { signal } = lease
      await harness.env.until(() => signal.aborted, 'the holder is told')
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired' })
      await harness.env.until(async () => (await mine.available()) === 2, 'the permits are back')
      expect(lease.held).toBe(false)
      expect(await lease.release()).toBe('expired')
      expect([await mine.available(), await mine.total()]).toEqual([2, 2])
    })

    harness.slow('without one is kept by the watchdog', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 3 }, { lockWatchdogTimeout: 900 })
      const lease = await mine.acquire(2)
      const renewed = collectEvents('holdfast:renew:ok', mine.name)
      // Each comes after a third of the time-out.
      await harness.env.until(() => renewed.length > 5, 'it is renewed again and again')
      expect(lease.held).toBe(true)
      expect(await mine.acquired()).toBe(2)
      expect(await lease.release()).toBe('released')
      expect(await mine.available()).toBe(3)
    })

    harness.slow('is lost when somebody gives one of its permits back', async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 3 }, { lockWatchdogTimeout: 900 })
      const lease = await mine.acquire(2)
      const { signal } = lease
      const [id = ''] = lease.ids
      await (await semaphore(name)).release(id)
      await harness.env.until(() => signal.aborted, 'the holder is told')
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      expect(await lease.release()).toBe('stolen')
      await harness.env.until(async () => (await mine.available()) === 3, 'the other permit comes back, too')
    })

    test('is lost at once when its own process gives one of its permits back, and no other lease is', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 4 })
      const [lease, other] = [await mine.acquire(2), await mine.acquire()]
      const { signal } = lease
      const [, id = ''] = lease.ids
      await mine.release(id)
      expect([lease.held, other.held]).toEqual([false, true])
      expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      await expect(mine.releaseAll([...other.ids, id])).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
      await harness.env.until(() => other.held, 'the engine says that it is still out')
      expect(await mine.tryRelease([...other.ids, id])).toBe(1)
      expect(other.held).toBe(false)
      expect(await lease.release()).toBe('stolen')
      await harness.env.until(async () => (await mine.available()) === 4, 'the other permit comes back, too')
    })

    test('ends sooner when its own process says so, for its holder first', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 2 }, { lockWatchdogTimeout: 30_000 })
      for (const options of [{}, { leaseTime: 60_000 }]) {
        const lease = await mine.acquire(options)
        const [id = ''] = lease.ids
        const { signal } = lease
        expect(await mine.updateLeaseTime(id, 200)).toBe(true)
        expect(lease.remaining).toBeLessThan(200)
        await harness.env.until(() => signal.aborted, 'the holder is told')
        expect(signal.reason).toMatchObject({ reason: 'expired' })
        await harness.env.until(async () => (await mine.available()) === 2, 'the permit is back')
      }
    })

    test('says stolen when it is released after somebody else did', async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 3 })
      const lease = await mine.acquire(2)
      await (await semaphore(name)).releaseAll(lease.ids)
      expect(await lease.release()).toBe('stolen')
      expect(await mine.available()).toBe(3)
    })

    test('can be extended, and is not shortened by that', async () => {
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

    harness.slow('ends with maxHold', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 1 }, { lockWatchdogTimeout: 900 })
      const lease = await mine.acquire({ maxHold: 400 })
      const { signal } = lease
      await harness.env.until(() => signal.aborted, 'the holder is told')
      expect(signal.reason).toMatchObject({ reason: 'max-hold' })
      await harness.env.until(async () => (await mine.available()) === 1, 'the permit is back')
    })

    harness.slow('a look is right right after an expiry, without any other call', async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 5 })
      const { ids } = await mine.acquire(3, { leaseTime: SHORT_LEASE_MS })
      await mine.acquire({ leaseTime: 600_000 })
      await harness.env.advance(SHORT_LEASE_MS + 50)
      expect([await mine.available(), await mine.acquired(), await mine.total()]).toEqual([4, 1, 5])
      expect(await mine.remainingTime(ids[0] ?? '')).toBe(0)
      await expect(mine.releaseAll(ids)).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
      expect([await mine.available(), await mine.total()]).toEqual([4, 5])
    })

    test('shows no more than its name and owner in logs', async () => {
      const mine = await semaphore(harness.uniqueName(), { permits: 1 })
      const lease = await mine.acquire()
      expect(JSON.parse(JSON.stringify(lease))).toEqual({ lock: mine.name, owner: lease.owner })
    })
  })
}
