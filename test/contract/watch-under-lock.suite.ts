import { describe, expect, test } from 'vitest'
import type { Change, WatchOptions } from '../../src/index.js'
import { Gate } from './concurrency.js'
import type { LoggedWatch, WatchFixture } from './watch.suite.js'

/** `under`: handlers in one process only. */
export function watchUnder(fixture: WatchFixture): void {
  const { harness } = fixture
  /** A process with a watch under the lock of this name. */
  const member = async (key: string, lockName: string, options: WatchOptions = {}): Promise<LoggedWatch> => {
    const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: 900 })
    return fixture.watch(key, { under: holdfast.lock(lockName), ...options }, holdfast)
  }

  describe('under a lock', () => {
    test('runs callbacks in the process that holds it, and the next one goes on from there', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      await fixture.put(key, 'one')
      const first = await member(key, lock)
      const second = await member(key, lock)
      expect(first.watch.mode).toBe(fixture.mode)
      expect(second.watch.mode).toBe('waiting')
      await fixture.put(key, 'two')
      await fixture.expectLog(first.log, `change ${key}`)
      await harness.env.settled(first.watch.close())
      await harness.env.until(() => second.watch.mode === fixture.mode, 'the second one leads')
      await fixture.put(key, 'three')
      await fixture.expectLog(second.log, `change ${key}`)
      expect(first.log.lines).toEqual([`change ${key}`])
      expect([...first.log.errors, ...second.log.errors]).toEqual([])
    })

    test('hands what happened while nobody held it to the next holder', async () => {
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
        'the other one expires',
      )
      const second = await fixture.watch([key, other], {
        under: (await harness.env.holdfast()).lock(lock),
      })
      await harness.env.until(() => second.log.lines.length === 2, 'both are told')
      expect(second.log.lines.sort()).toEqual([`change ${key}`, `expire ${other}`])
      await harness.env.settled(second.watch.close())
      const third = await fixture.watch([key, other], { under: (await harness.env.holdfast()).lock(lock) })
      await fixture.put(key, 'three')
      await fixture.expectLog(third.log, `change ${key}`)
    })

    if (!harness.cluster)
      test('does the same for the keys of a pattern', async () => {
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
        await harness.env.until(() => second.log.lines.length === 2, 'both are told')
        expect(second.log.lines.sort()).toEqual([`create ${base}:c`, `delete ${base}:a`])
      })

    test('a change whose handler did not come to its end when the lock was lost is handled by the next', async () => {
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
      await harness.env.until(() => begun.length === 1, 'the first one has begun')
      expect(begun[0]?.signal.aborted).toBe(false)
      await harness.env.settled((await harness.env.holdfast()).lock(lock).forceRelease())
      await fixture.expectLog(second.log, `change ${key}`)
      await harness.env.until(() => begun[0]?.signal.aborted === true, 'the first one is told of the loss')
      await fixture.put(key, 'three')
      await fixture.expectLog(second.log, `change ${key}`, `change ${key}`)
      gate.open()
      await harness.env.until(() => first.watch.mode === 'waiting', 'the first one waits')
      // What the first one has come to an end with since is older than what the second one has handled.
      await harness.env.settled(second.watch.close())
      await harness.env.until(() => first.watch.mode === fixture.mode, 'the first one leads again')
      expect(begun).toHaveLength(1)
      await fixture.put(key, 'four')
      await harness.env.until(() => begun.length === 2, 'it handles the next change')
    })

    test('a handler that fails has had its turn', async () => {
      const [key, lock] = [harness.uniqueName(), harness.uniqueName()]
      const failing = await member(key, lock, {
        onChange: () => {
          throw new Error('no')
        },
      })
      await fixture.put(key, 'one')
      await harness.env.until(() => failing.log.errors.length === 1, 'it has failed')
      await harness.env.settled(failing.watch.close())
      const second = await member(key, lock)
      await fixture.put(key, 'two')
      await fixture.expectLog(second.log, `change ${key}`)
    })

    test('the lock re-enters in its callbacks', async () => {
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
      await harness.env.until(() => counts.length === 1, 'it was called')
      expect(counts).toEqual([2])
    })
  })
}
