import { expect, test } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.ts'
import { LockWaits } from '../../../../../src/stores/sql/rows/lock-waits.ts'

function open(connections = 3) {
  const clock = new ManualClock()
  const waits = new LockWaits({ clock, connections, timeoutMs: 3_000 })
  /** Starts a wait if that is allowed, and returns a function that lets it fail after `ms`. */
  const start = (id: string, isRenewal = false) => {
    let fail: (result: 'contended') => void = () => undefined
    const waiting = waits.tryWait(
      { id, isRenewal, isShared: false },
      () => new Promise((resolve) => (fail = resolve)),
    )
    if (waiting === undefined) return undefined
    return async (ms: number) => {
      clock.block(ms)
      fail('contended')
      await waiting
    }
  }
  return { clock, waits, start }
}

test('LockWaits lets only one statement wait for a row lock at a time, and gives renewals priority', async () => {
  const { start } = open()
  const fail = start('a')
  expect(start('renewal', true)).toBeUndefined()
  await fail?.(100)
  expect(start('b')).toBeUndefined()
  expect(start('renewal', true)).toBeDefined()
})

test('LockWaits backs off from a row that stays locked, and gives other rows priority', async () => {
  const { clock, start } = open()
  await start('stalled', true)?.(1_000)
  expect(start('stalled', true)).toBeUndefined()
  const fail = start('a')
  expect(fail).toBeDefined()
  clock.block(1_000)
  expect(start('b')).toBeUndefined()
  await fail?.(100)
  expect(start('stalled', true)).toBeUndefined()
  expect(start('b')).toBeDefined()
})

test('LockWaits with a single connection waits 200 ms for a row lock, and then pauses before the next wait', async () => {
  const { waits, start } = open(1)
  expect(waits.waitMs).toBe(200)
  await start('a')?.(200)
  expect(start('b')).toBeUndefined()
})
