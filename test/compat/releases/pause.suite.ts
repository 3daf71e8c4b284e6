/**
 * Checks that two versions respect each other's reservations and pauses. A waiter keeps these for only a few seconds,
 * so the tests store long ones, with each version's own commands and engine.
 */
import { expect, test } from 'vitest'
import * as today from '../../../src/engine/model/reservation.js'
import { newDelivery } from '../../../src/engine/delivery.js'
import type { ReservationSet } from '../../../src/engine/operations.js'
import type { Holdfast } from '../../../src/index.js'
import { CURRENT, engineOf, internalsOf, libraryOf, sourceOf } from './libraries.js'
import type { Store } from './stores.js'

const LONG_MS = 600_000
let nameCount = 0

/** Declares the tests in both orders. */
export async function pauseSuite(commit: string, store: Store): Promise<void> {
  const release = {
    library: await libraryOf(commit),
    model: await sourceOf<typeof today>(commit, 'engine/model/reservation'),
  }
  const current = { library: CURRENT, model: today }
  // ZooKeeper serves the waiters of a lock in order, so only its semaphores have reservations.
  const families =
    store.kind === 'zookeeper' ? (['semaphore'] as const) : (['semaphore', 'read-write'] as const)

  for (const [writer, first, second] of [
    [commit, release, current],
    ['the current version', current, release],
  ] as const) {
    test.for(families)(
      `a pause of ${writer} on a %s binds only later waiters of the other`,
      async (family) => {
        const [mine, theirs] = [await store.holdfast(first.library), await store.holdfast(second.library)]
        const gaveWay = newReservation(mine, `paused:${++nameCount}`, family)
        const check = (waitedMs: number) =>
          send(theirs, second.model.pauseCheckFor({ ...gaveWay, id: 'other:1', waitedMs }))
        expect(await send(mine, first.model.pauseAfter(gaveWay, LONG_MS))).toBe('ours')
        // The pause is twice as long as the hold-back, and claims the wait at its end.
        expect(await check(gaveWay.waitedMs + 2 * LONG_MS)).toBe('theirs')
        expect(await check(gaveWay.waitedMs + 3 * LONG_MS)).toBe('ours')
      },
    )

    test(`a reservation of ${writer} holds back the other's callers, and its pause does not`, async () => {
      const name = `reserved:${++nameCount}`
      const mine = await store.holdfast(first.library)
      const theirs = (await store.holdfast(second.library)).permitSemaphore(name, { permits: 3 })
      const reservation = newReservation(mine, name, 'semaphore')
      await send(mine, first.model.pauseAfter(reservation, LONG_MS))
      await theirs.acquire()
      expect(await theirs.tryAcquire()).not.toBeNull()
      expect(await send(mine, reservation)).toBe('ours')
      expect([await theirs.available(), await theirs.tryAcquire()]).toEqual([1, null])
    })
  }
}

function newReservation(holdfast: Holdfast, name: string, family: ReservationSet['family']): ReservationSet {
  const terms = { id: 'waiter:1', waitedMs: LONG_MS, permits: 3, ttlMs: LONG_MS }
  return { op: 'reservation.set', family, name: internalsOf(holdfast, name).target.name, ...terms }
}

async function send(holdfast: Holdfast, operation: ReservationSet): Promise<string> {
  return (await engineOf(holdfast).execute(operation, newDelivery())).outcome
}
