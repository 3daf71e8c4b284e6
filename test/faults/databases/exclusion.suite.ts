/** Mutual exclusion must hold whatever happens between the statements of one operation. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { systemClock } from '../../../src/util/clock.js'
import { rowIdOf } from '../../../src/stores/sql/dialects/names.js'
import { eventually } from '../../support/eventually.js'
import { type Brand, openScene, type Scene } from './fixture.js'

const HOUR_MS = 3_600_000
const WRITE = /UPDATE|INSERT/

/** Declares the tests of mutual exclusion for one database. */
export function exclusionFaults(brand: Brand): void {
  let scene: Scene
  beforeAll(async () => {
    scene = await openScene(brand)
  })
  afterAll(() => scene[Symbol.asyncDispose]())

  /** Moves the expiry of a row by `ms`, which simulates a jump of the server's clock. */
  const shift = (name: string, ms: number) =>
    scene.query(`UPDATE holdfast_locks SET until_ms = until_ms + ${ms} ${scene.where(name)}`)

  describe(`on ${brand.name}`, () => {
    test('S16: an acquire fails if the holder renews between its read and its write', async () => {
      const lease = await scene.holdfast().fencedLock('S16').acquire()
      const { cable, url } = await scene.cable()
      const other = scene.holdfast({}, url).fencedLock('S16')
      await shift('S16', -HOUR_MS)
      const write = cable.holdRequest(WRITE)
      const trying = other.tryAcquire()
      await write.reached
      await shift('S16', HOUR_MS)
      await lease.extend(2 * HOUR_MS)
      const after = await scene.row('S16')
      write.release()
      expect(await trying).toBeNull()
      expect(await scene.row('S16')).toEqual(after)
    })

    test('S17: an acquire fails if the row is deleted and recreated between its read and its write', async () => {
      const first = await scene.holdfast().fencedLock('S17').acquire()
      await first.release()
      const { cable, url } = await scene.cable()
      const other = scene.holdfast({}, url).fencedLock('S17')
      const write = cable.holdRequest(WRITE)
      const trying = other.tryAcquire()
      await write.reached
      await scene.query(`DELETE FROM holdfast_locks ${scene.where('S17')}`)
      const lease = await scene.holdfast().fencedLock('S17').acquire()
      write.release()
      expect(await trying).toBeNull()
      await expect(lease.extend(HOUR_MS)).resolves.toBeUndefined()
    })

    test('S18: an acquire whose write arrives after it was aborted does not take the lock', async () => {
      await (await scene.holdfast().lock('S18').acquire()).release()
      const { cable, url } = await scene.cable()
      const late = scene.holdfast({}, url).lock('S18')
      const write = cable.holdRequest(WRITE)
      const abort = new AbortController()
      const acquiring = late.acquire({ signal: abort.signal })
      await write.reached
      abort.abort(new Error('enough'))
      await expect(acquiring).rejects.toThrow('enough')
      cable.cutClients()
      await eventually(async () => ((await scene.row('S18'))?.doc ?? '') !== '', 'the acquire is undone')
      await sweep(scene)
      const before = await scene.row('S18')
      write.release()
      await write.ended
      expect(await scene.row('S18')).toEqual(before)
      expect(await scene.holdfast().lock('S18').tryAcquire()).not.toBeNull()
    })

    test('S20: an acquire sent while a release is in flight always runs after it', async () => {
      const lock = scene.holdfast({ handOff: false }).lock('S20')
      let lease = await lock.tryAcquire()
      for (let turn = 0; turn < 1_000; turn++) {
        const released = lease?.release()
        const next = lock.tryAcquire()
        await released
        lease = await next
        expect(lease, `turn ${turn}`).not.toBeNull()
      }
    })

    test('S11: clients whose clocks differ by an hour exclude each other', async () => {
      const ahead = { ...systemClock, wall: () => systemClock.wall() + HOUR_MS }
      const [here, there] = [scene.holdfast(), scene.holdfast({ clock: ahead })]
      for (const [one, other] of [
        [here, there],
        [there, here],
      ] as const) {
        const lease = await one.lock('S11').acquire()
        expect(await other.lock('S11').tryAcquire()).toBeNull()
        const { untilMs = 0 } = (await scene.row('S11')) ?? {}
        expect(Math.abs(untilMs - (await scene.now()) - 30_000)).toBeLessThan(HOUR_MS / 2)
        await lease.release()
      }
    })

    test('S13: a lease that waited for a row lock does not outlast its expiry in the database', async () => {
      await (await scene.holdfast().lock('S13').acquire()).release()
      const console = await scene.console()
      await console.query('BEGIN')
      await console.query(`SELECT 1 FROM holdfast_locks ${scene.where('S13')} FOR UPDATE`)
      const { cable, url } = await scene.cable()
      const acquiring = scene.holdfast({}, url).lock('S13').acquire()
      await eventually(() => cable.count(new RegExp(rowIdOf('S13'))) > 3, 'the acquire finds the row locked')
      const [beforeMs, before] = [await scene.now(), performance.now()]
      await eventually(() => performance.now() > before + 300, 'some time has passed')
      const freeMs = await scene.now()
      await console.query('COMMIT')
      const lease = await acquiring
      const { untilMs = 0 } = (await scene.row('S13')) ?? {}
      const leftMs = untilMs - (await scene.now())
      expect(lease.remaining).toBeLessThanOrEqual(leftMs)
      expect(freeMs).toBeGreaterThan(beforeMs)
      // The lease counts from the last read, not from the first attempt.
      expect(untilMs).toBeGreaterThan(beforeMs + 30_000)
    })
  })
}

/** Deletes stale rows, as the periodic cleanup does. */
async function sweep(scene: Scene): Promise<void> {
  const { dialect } = scene.brand
  const stale = await scene.ask(dialect.listStale(''))
  if (stale.length > 0) await scene.ask(dialect.remove(stale))
}
