/** Unusual server and pool settings must not affect locks. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { CriticalSection } from './critical-section.ts'
import { type DatabaseProfile, openFixture, type DatabaseFixture } from './fixture.ts'

/** Names that a text column with a common collation would treat as equal, or reject. */
const NAMES = ['a', 'A', 'é', 'e', 'x', 'x ', 'x\0', 'n'.repeat(1_024), `${'n'.repeat(1_023)}m`]

/** Declares the tests of unusual settings for one database. */
export function settingFaults(profile: DatabaseProfile): void {
  let fixture: DatabaseFixture
  beforeAll(async () => {
    fixture = await openFixture(profile)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  describe(`on ${profile.name}`, () => {
    test('S12: a lock stays exclusive between database sessions in different time zones', async () => {
      const sides: Holdfast[] = []
      for (const hours of [-9, 9]) {
        await fixture.query(profile.zone(hours))
        const holdfast = fixture.holdfast()
        await holdfast.lock('S12').isLocked()
        sides.push(holdfast)
      }
      await fixture.query(profile.zone(0))
      const [west, east] = sides
      for (const [one, other] of [
        [west, east],
        [east, west],
      ]) {
        const lease = await one?.lock('S12').acquire()
        expect(await other?.lock('S12').tryAcquire()).toBeNull()
        await lease?.release()
        const next = await other?.lock('S12').tryAcquire()
        expect(next).not.toBeNull()
        await next?.release()
      }
    })

    test('S22: a grant is visible to other instances at once, even if the pool has an open transaction', async () => {
      await fixture.query(profile.manualCommit)
      const userPool = fixture.openPool(undefined, profile.poolSize(1))
      const checkedOut = await userPool.checkOut()
      await checkedOut.query('BEGIN')
      checkedOut.release()
      const lease = await fixture.holdfastOn(userPool.pool).lock('S22').acquire()
      expect(await fixture.holdfast().lock('S22').tryAcquire()).toBeNull()
      await lease.release()
      expect(await fixture.holdfast().lock('S22').tryAcquire()).not.toBeNull()
      await fixture.query(profile.usualCommit)
    })

    describe.each(['repeatable read', 'serializable'])('at isolation level %s', (level) => {
      afterEach(() => fixture.query(profile.isolation('read committed')))

      test('S23: locks and multi-locks admit 12 callers one at a time', async () => {
        await fixture.query(profile.isolation(level))
        const section = new CriticalSection()
        const callers = Array.from({ length: 12 }, async (_, i) => {
          const holdfast = fixture.holdfast()
          const one = holdfast.lock('S23')
          const often = { pollInterval: 50 }
          if (i % 4 > 0) await one.using(often, section.work)
          else await holdfast.multiLock([one, holdfast.lock('S23 too')]).using(often, section.work)
        })
        await Promise.all(callers)
        expect(section.runs).toBe(12)
      })
    })

    test('S24: names that differ only in case, accents or their last character are separate locks', async () => {
      const [one, other] = [fixture.holdfast(), fixture.holdfast()]
      for (const name of NAMES) expect(await one.lock(name).tryAcquire(), name).not.toBeNull()
      for (const name of NAMES) expect(await other.lock(name).tryAcquire(), name).toBeNull()
    })

    test('S28: locks work with unusual SQL modes and client result options', async () => {
      await fixture.query(profile.unusualMode)
      const [one, other] = [1, 2].map(() => fixture.holdfast({}, undefined, profile.unusualPoolOptions)) as [
        Holdfast,
        Holdfast,
      ]
      const name = `it's \\' "S28" ? $1 :a %`
      const first = await one.fencedLock(name).acquire()
      expect(await other.fencedLock(name).tryAcquire()).toBeNull()
      await first.extend(60_000)
      await first.release()
      const second = await other.fencedLock(name).acquire()
      expect(second.token).toBeGreaterThan(first.token)
      await one.lock(`${name}!`).using(async (lease) => {
        await lease.extend(60_000)
        expect(await other.lock(`${name}!`).tryAcquire()).toBeNull()
      })
      const [mine, theirs] = [one, other].map((side) => side.permitSemaphore(`${name}?`, { permits: 1 }))
      expect(await mine?.tryAcquire()).not.toBeNull()
      expect(await theirs?.tryAcquire()).toBeNull()
      const seen: string[] = []
      for await (const { name: found } of one.locks()) seen.push(found)
      expect(seen).toContain(name)
      await fixture.query(profile.usualMode)
    })
  })
}
