import { describe, expect, test } from 'vitest'
import type { Change, WatchOptions } from '../../src/index.ts'
import { Gate } from './concurrency.ts'
import type { LoggedWatch, WatchFixture } from './watch.suite.ts'
import { SHORT_TTL_MS } from './harness.ts'

/** Tests the `under` option, which runs callbacks only in the process that holds a lock. */
export function watchUnder(fixture: WatchFixture): void {
  const { harness } = fixture
  /** Starts a watch under the named lock on a new Holdfast. */
  const member = async (key: string, lockName: string, options: WatchOptions = {}): Promise<LoggedWatch> => {
    const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: SHORT_TTL_MS })
    return fixture.watch(key, { under: holdfast.lock(lockName), ...options }, holdfast)
  }

  describe('a watch that is tied to a lock by the `under` option', () => {
    test('runs callbacks only while it holds the lock, and the next holder takes over afterwards', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      await fixture.put(key, 'one')
      const first = await member(key, lock)
      const second = await member(key, lock)
      expect(first.watch.mode).toBe(fixture.mode)
      expect(second.watch.mode).toBe('waiting')
      await fixture.put(key, 'two')
      await fixture.expectLog(first.log, `change ${key}`)
      await harness.env.settled(first.watch.close())
      await harness.env.until(() => second.watch.mode === fixture.mode, 'the second watch holds the lock')
      await fixture.put(key, 'three')
      await fixture.expectLog(second.log, `change ${key}`)
      expect(first.log.lines).toEqual([`change ${key}`])
      expect([...first.log.errors, ...second.log.errors]).toEqual([])
    })

    harness.timed(
      "delivers changes that were made while the lock was free to the lock's next holder",
      async () => {
        const [key, other, lock] = [harness.uniqueName(), harness.uniqueName(), harness.uniqueName()]
        await fixture.put(key, 'one')
        await fixture.put(other, 'one', 2_000)
        const first = await fixture.watch([key, other], {
          under: (await harness.env.holdfast()).lock(lock),
        })
        await harness.env.settled(first.watch.close())
        await fixture.put(key, 'two')
        await harness.env.until(
          async () => (await harness.env.read(other)) === undefined,
          'the other key expires',
        )
        const second = await fixture.watch([key, other], {
          under: (await harness.env.holdfast()).lock(lock),
        })
        await harness.env.until(() => second.log.lines.length === 2, 'both changes are delivered')
        expect(second.log.lines.sort()).toEqual([`change ${key}`, `expire ${other}`])
        await harness.env.settled(second.watch.close())
        const third = await fixture.watch([key, other], { under: (await harness.env.holdfast()).lock(lock) })
        await fixture.put(key, 'three')
        await fixture.expectLog(third.log, `change ${key}`)
      },
    )

    if (!harness.cluster)
      test('also delivers changes that were made while the lock was free when it watches a pattern', async () => {
        const [base, lock] = [harness.uniqueName(), harness.uniqueName()]
        const watch = async () =>
          fixture.watch({ pattern: `${base}:*` }, { under: (await harness.env.holdfast()).lock(lock) })
        await fixture.put(`${base}:a`, 'one')
        await fixture.put(`${base}:b`, 'one')
        const first = await watch()
        await harness.env.settled(first.watch.close())
        await fixture.put(`${base}:c`, 'one')
        await harness.env.remove(`${base}:a`)
        const second = await watch()
        await harness.env.until(() => second.log.lines.length === 2, 'both changes are delivered')
        expect(second.log.lines.sort()).toEqual([`create ${base}:c`, `delete ${base}:a`])
      })

    test('redelivers a change to the next holder if the lock was lost during its callback', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      await fixture.put(key, 'one')
      const gate = new Gate()
      const begun: Change[] = []
      const first = await member(key, lock, {
        onChange: async (change) => {
          begun.push(change)
          await gate.opened
        },
      })
      const second = await member(key, lock)
      await fixture.put(key, 'two')
      await harness.env.until(() => begun.length === 1, 'the first callback has started')
      expect(begun[0]?.signal.aborted).toBe(false)
      await harness.env.settled((await harness.env.holdfast()).lock(lock).forceRelease())
      await fixture.expectLog(second.log, `change ${key}`)
      await harness.env.until(() => begun[0]?.signal.aborted === true, "the first callback's signal aborts")
      await fixture.put(key, 'three')
      await fixture.expectLog(second.log, `change ${key}`, `change ${key}`)
      gate.open()
      await harness.env.until(() => first.watch.mode === 'waiting', 'the first watch waits for the lock')
      // The first watch's callback finished late, so its checkpoint must not replace the second watch's newer
      // one.
      await harness.env.settled(second.watch.close())
      await harness.env.until(() => first.watch.mode === fixture.mode, 'the first watch holds the lock again')
      expect(begun).toHaveLength(1)
      await fixture.put(key, 'four')
      await harness.env.until(() => begun.length === 2, 'the first watch handles the next change')
    })

    test('does not redeliver a change whose callback threw', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      const failing = await member(key, lock, {
        onChange: () => {
          throw new Error('no')
        },
      })
      await fixture.put(key, 'one')
      await harness.env.until(() => failing.log.errors.length === 1, 'the callback has thrown')
      await harness.env.settled(failing.watch.close())
      const second = await member(key, lock)
      await fixture.put(key, 'two')
      await fixture.expectLog(second.log, `change ${key}`)
    })

    test('lets callbacks re-enter the lock', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      const holdfast = await harness.env.holdfast()
      const counts: number[] = []
      await fixture.watch(
        key,
        {
          under: holdfast.lock(lock),
          onChange: () => holdfast.lock(lock).using((lease) => counts.push(lease.holdCount)),
        },
        holdfast,
      )
      await fixture.put(key, 'one')
      await harness.env.until(() => counts.length === 1, 'the callback has run')
      expect(counts).toEqual([2])
    })
  })
}
