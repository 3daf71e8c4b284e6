import { describe, expect, test } from 'vitest'
import type { PermitLease, PermitSemaphore } from '../../src/index.ts'
import { TrackedPromise } from './concurrency.ts'
import { collectEvents, collectWarnings, untilAsleep } from './events.ts'
import type { Harness } from './harness.ts'
import type { SemaphoreFactory } from './permits.suite.ts'

const LONG_LEASE = { leaseTime: 3_600_000 }

/** Returns how many permits a caller can hold at once. */
async function capacityOf(semaphore: PermitSemaphore): Promise<number> {
  const leases: PermitLease[] = []
  for (let lease = await semaphore.tryAcquire(); lease !== null; lease = await semaphore.tryAcquire())
    leases.push(lease)
  for (const lease of leases) await lease.release()
  return leases.length
}

/** Declares how the total of a permit semaphore follows the `permits` option. */
export function permitsOption(harness: Harness, semaphore: SemaphoreFactory): void {
  describe('a changed `permits` option', () => {
    test('raises and lowers the total, without a warning', async () => {
      const name = harness.uniqueName()
      const warnings = collectWarnings(name)
      for (const permits of [3, 4, 2, 1])
        expect(await capacityOf(await semaphore(name, { permits }))).toBe(permits)
      expect([await (await semaphore(name)).total(), warnings]).toEqual([1, []])
    })

    test('leaves the held permits held, and counts them', async () => {
      const name = harness.uniqueName()
      const lease = await (await semaphore(name, { permits: 4 })).acquire(3)
      const lower = await semaphore(name, { permits: 2 })
      expect(await lower.tryAcquire()).toBeNull()
      expect([lease.held, await lower.available(), await lower.total()]).toEqual([true, -1, 2])
      expect(await lease.release()).toBe('released')
      expect(await capacityOf(lower)).toBe(2)
    })

    test.for<[string, number, (semaphore: PermitSemaphore) => Promise<unknown>]>([
      ['set() to more', 5, (each) => each.set(5)],
      ['set() to less', 1, (each) => each.set(1)],
      ['set() to 0', 0, (each) => each.set(0)],
      ['set() to the old option', 3, (each) => each.set(3)],
      ['add()', 4, (each) => each.add(1)],
      ['delete() and trySet()', 3, (each) => each.delete().then(() => each.trySet(3))],
    ])('does not change a total from %s', async ([, total, change]) => {
      const name = harness.uniqueName()
      const before = await semaphore(name, { permits: 3 })
      await before.using(() => undefined)
      await change(before)
      for (const permits of [2, 6]) expect(await capacityOf(await semaphore(name, { permits }))).toBe(total)
    })

    test.for<[string, (semaphore: PermitSemaphore) => Promise<unknown>]>([
      ['set()', (each) => each.set(5)],
      ['add()', (each) => each.add(2)],
    ])(
      'does not change a total from %s even after it has equalled it, and causes no warning',
      async ([, change]) => {
        const name = harness.uniqueName()
        const warnings = collectWarnings(name)
        const before = await semaphore(name, { permits: 3 })
        await change(before)
        for (const permits of [3, 5, 3, 6])
          expect(await capacityOf(await semaphore(name, { permits }))).toBe(5)
        expect([await before.totalSource(), warnings]).toEqual(['set', []])
      },
    )

    test('applies again once an option has equalled the total from trySet()', async () => {
      const name = harness.uniqueName()
      const plain = await semaphore(name)
      await plain.trySet(2)
      expect(await plain.totalSource()).toBe('other')
      for (const permits of [2, 3]) expect(await capacityOf(await semaphore(name, { permits }))).toBe(permits)
      expect(await plain.totalSource()).toBe('option')
    })

    test('applies at once after resetTotal(), which counts the held permits', async () => {
      const name = harness.uniqueName()
      const mine = await semaphore(name, { permits: 3 })
      await mine.set(5)
      await mine.acquire(2, LONG_LEASE)
      await mine.resetTotal()
      expect([await mine.total(), await mine.available(), await mine.totalSource()]).toEqual([3, 1, 'option'])
      expect(await capacityOf(await semaphore(name, { permits: 4 }))).toBe(2)
    })

    test.for([5, 0, -2])(
      'replaces a total of %i at the next acquire if resetTotal() had no option',
      async (total) => {
        const name = harness.uniqueName()
        const plain = await semaphore(name)
        await plain.set(1)
        await plain.add(total - 1)
        await plain.resetTotal()
        expect([await plain.total(), await plain.totalSource()]).toEqual([total, 'option'])
        expect(await capacityOf(await semaphore(name, { permits: 3 }))).toBe(3)
      },
    )

    test('is needed for resetTotal() to create a total', async () => {
      const name = harness.uniqueName()
      const plain = await semaphore(name)
      await plain.resetTotal()
      expect(await plain.totalSource()).toBeNull()
      await (await semaphore(name, { permits: 2 })).resetTotal()
      expect(await plain.total()).toBe(2)
    })

    test('applies again after delete()', async () => {
      const name = harness.uniqueName()
      const plain = await semaphore(name)
      await plain.set(5)
      await plain.delete()
      for (const permits of [2, 3]) expect(await capacityOf(await semaphore(name, { permits }))).toBe(permits)
    })

    test('applies before add()', async () => {
      const name = harness.uniqueName()
      await (await semaphore(name, { permits: 5 })).acquire()
      const lower = await semaphore(name, { permits: 2 })
      await lower.add(1)
      expect(await capacityOf(lower)).toBe(2)
      expect(await lower.total()).toBe(3)
    })

    test('is not undone by the callers that still pass a higher one, who get a warning', async () => {
      const name = harness.uniqueName()
      const [higher, lower] = [await semaphore(name, { permits: 4 }), await semaphore(name, { permits: 2 })]
      const warnings = collectWarnings(name)
      const capacities = []
      for (const each of [higher, lower, higher, lower]) capacities.push(await capacityOf(each))
      expect(capacities).toEqual([4, 2, 2, 2])
      await harness.env.until(() => warnings.length > 0, 'the warning is emitted')
      expect(warnings).toMatchObject([{ code: 'HOLDFAST_PERMITS' }])
      expect(warnings[0]?.message).toContain(
        'not the 4 given in the permits option, because another caller has asked for 2',
      )
    })

    test("does not reject a request that only exceeds another caller's lower option", async () => {
      const name = harness.uniqueName()
      const [higher, lower] = [await semaphore(name, { permits: 4 }), await semaphore(name, { permits: 2 })]
      for (const each of [higher, lower]) await each.using(() => undefined)
      expect(await higher.tryAcquire(3)).toBeNull()
      await expect(higher.tryAcquire(5)).rejects.toThrow(RangeError)
    })

    test.for<[string, (semaphore: PermitSemaphore) => Promise<unknown>]>([
      ['resetTotal()', (each) => each.resetTotal()],
      ['delete()', (each) => each.delete()],
    ])('can be taken back at once with %s', async ([, reset]) => {
      const name = harness.uniqueName()
      const [higher, lower] = [await semaphore(name, { permits: 4 }), await semaphore(name, { permits: 2 })]
      for (const each of [higher, lower]) await each.using(() => undefined)
      await reset(higher)
      expect(await capacityOf(higher)).toBe(4)
    })

    if (harness.messages)
      harness.timed('wakes the waiters if it raises the total', async () => {
        const name = harness.uniqueName()
        await (await semaphore(name, { permits: 1 })).acquire(LONG_LEASE)
        const wakeups = collectEvents('holdfast:wakeup', name)
        const theirs = await semaphore(name)
        const waiter = theirs.acquire({ pollInterval: LONG_LEASE.leaseTime })
        await untilAsleep(harness.env, wakeups, () => theirs.tryAcquire())
        await (await semaphore(name, { permits: 3 })).acquire()
        expect((await harness.env.settled(waiter)).held).toBe(true)
      })

    if (harness.messages)
      harness.timed('of a waiter ends a pause after resetTotal()', async () => {
        const name = harness.uniqueName()
        const [plain, theirs] = [await semaphore(name), await semaphore(name, { permits: 2 })]
        await plain.set(0)
        const wakeups = collectEvents('holdfast:wakeup', name)
        const waiter = theirs.acquire({ pollInterval: LONG_LEASE.leaseTime })
        await untilAsleep(harness.env, wakeups, () => theirs.tryAcquire())
        await plain.resetTotal()
        expect((await harness.env.settled(waiter)).held).toBe(true)
      })

    if (harness.realTime) return

    test('raises the total again a minute after it was lowered, and serves a large request then', async () => {
      const name = harness.uniqueName()
      const [higher, lower] = [await semaphore(name, { permits: 4 }), await semaphore(name, { permits: 2 })]
      for (const each of [higher, lower]) await each.using(() => undefined)
      const waiter = new TrackedPromise(higher.acquire(3))
      await harness.env.advance(55_000)
      expect(waiter.state).toBe('pending')
      await harness.env.advance(15_000)
      expect([waiter.state, await higher.total()]).toEqual(['fulfilled', 4])
    })

    test('stays in force for as long as its callers wait, behind holds of more than a minute', async () => {
      const name = harness.uniqueName()
      const [higher, lower] = [await semaphore(name, { permits: 4 }), await semaphore(name, { permits: 1 })]
      const lease = await higher.acquire(2, LONG_LEASE)
      const waiter = lower.acquire()
      for (let step = 0; step < 8; step += 1) {
        await harness.env.advance(20_000)
        expect(await higher.tryAcquire()).toBeNull()
      }
      await lease.release()
      expect((await harness.env.settled(waiter)).held).toBe(true)
    })
  })
}
