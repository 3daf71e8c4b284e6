import { describe, expect, test } from 'vitest'
import * as latch from '../../../../src/engine/model/latch.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'

const requestFields = (request: string) => ({ name: 'x', request, requestMs: 60_000 })
const closed = (count: number): KeyState => ({
  value: { kind: 'count', count },
  expiresAtMs: Infinity,
  tombstones: new Map(),
})
const countDown = (state: KeyState, request = 'r1') =>
  latch.countDown(state, { op: 'latch.countDown', ...requestFields(request) }, 0)
const cancel = (state: KeyState, request = 'r1') =>
  latch.cancel(state, { op: 'latch.cancel', ...requestFields(request) }, 0)
const set = (state: KeyState, count: number, request = 'r9') =>
  latch.set(state, { op: 'latch.set', ...requestFields(request), count, ttlMs: 0 }, 0)
const countOf = ({ value }: KeyState) => (value?.kind === 'count' ? value.count : undefined)

describe('latch.countDown', () => {
  test('decrements the count, and publishes a message at zero', () => {
    const first = countDown(closed(2))
    expect([countOf(first.state), first.reply, first.wake]).toEqual([
      1,
      { outcome: 'counted', left: 1 },
      false,
    ])
    const last = countDown(first.state, 'r2')
    expect([countOf(last.state), last.reply, last.wake]).toEqual([
      undefined,
      { outcome: 'counted', left: 0 },
      { hint: 'one', payload: '0' },
    ])
  })

  test('ignores a duplicate request, even after the latch was set again', () => {
    const once = countDown(closed(2)).state
    expect(countDown(once)).toEqual({ state: once, reply: { outcome: 'counted', left: 1 }, wake: false })
    const nextRound = set(countDown(closed(1)).state, 3).state
    expect(countOf(countDown(nextRound).state)).toBe(3)
  })

  test('publishes nothing if the latch is already open', () => {
    for (const state of [FREE, closed(0), closed(-2)]) expect(countDown(state).wake).toBe(false)
  })
})

describe('latch.cancel', () => {
  test('undoes a count-down exactly once', () => {
    const cancelled = cancel(countDown(closed(3)).state)
    expect([countOf(cancelled.state), cancelled.reply]).toEqual([3, { outcome: 'undone' }])
    expect(countOf(cancel(cancelled.state).state)).toBe(3)
    expect(countDown(cancelled.state).reply).toEqual({ outcome: 'dead' })
  })

  test('does not close a latch that has opened', () => {
    expect(countOf(cancel(countDown(closed(1)).state).state)).toBeUndefined()
    const opened = countDown(countDown(closed(2)).state, 'r2').state
    expect(countOf(cancel(opened).state)).toBeUndefined()
  })
})

describe('latch.cancel on a latch whose count can be set again', () => {
  const remove = (state: KeyState) =>
    latch.remove(state, { op: 'latch.delete', ...requestFields('r7') }, 0).state
  /** Sets the count as another client would that does not track rounds. */
  const setByPeer = (state: KeyState, count: number): KeyState => ({
    ...state,
    ...closed(count),
    ...bookkeeping(state),
  })
  const bookkeeping = ({ requests, round }: KeyState) => ({
    ...(requests === undefined ? {} : { requests }),
    ...(round === undefined ? {} : { round }),
  })

  test.each([1, 2, 9])('does not change a latch that has been set again to %i', (count) => {
    const counted = countDown(set(FREE, 3).state).state
    const opened = countDown(countDown(counted, 'r2').state, 'r3').state
    for (const open of [opened, remove(counted)]) {
      expect(countOf(cancel(set(open, count, 'r8').state).state)).toBe(count)
      expect(countOf(cancel(setByPeer(open, count)).state)).toBe(count)
    }
  })

  test('does not change the count when another client has since set the latch to a higher count', () => {
    const counted = countDown(closed(3)).state
    expect(countOf(cancel(setByPeer(counted, 3)).state)).toBe(3)
  })

  test('undoes each count-down made since the latch was last set, in any order', () => {
    const twice = countDown(countDown(set(FREE, 5).state).state, 'r2').state
    for (const [first, second] of [
      ['r1', 'r2'],
      ['r2', 'r1'],
    ] as const)
      expect(countOf(cancel(cancel(twice, first).state, second).state)).toBe(5)
  })

  test('undoes a count-down even after the idempotency record of the `set` request has expired', () => {
    const began = set(FREE, 5).state
    const later = 59_999
    const counted = latch.countDown(began, { op: 'latch.countDown', ...requestFields('r1') }, later).state
    const cancelled = latch.cancel(counted, { op: 'latch.cancel', ...requestFields('r1') }, later + 50_000)
    expect([countOf(cancelled.state), cancelled.reply]).toEqual([5, { outcome: 'undone' }])
  })
})

test('latch.set with a count of zero stores no count, so the latch can be set again', () => {
  for (const open of [FREE, closed(0), closed(-2)]) {
    const zero = set(open, 0)
    expect([countOf(zero.state), zero.reply, zero.wake]).toEqual([undefined, { outcome: 'set' }, false])
    expect(set(zero.state, 4, 'r8')).toMatchObject({
      reply: { outcome: 'set' },
      state: { value: { count: 4 } },
    })
    expect(countOf(set(open, 4).state)).toBe(4)
  }
  expect(set(closed(2), 0).reply).toEqual({ outcome: 'kept' })
})

test('latch.set keeps an existing count, and latch.delete wakes the waiters', () => {
  const created = set(FREE, 2)
  expect([created.reply, created.wake]).toEqual([{ outcome: 'set' }, { hint: 'all', payload: '1' }])
  expect(set(created.state, 5, 'r8').reply).toEqual({ outcome: 'kept' })
  const remove = (state: KeyState) => latch.remove(state, { op: 'latch.delete', ...requestFields('r7') }, 0)
  expect(remove(created.state)).toMatchObject({
    reply: { outcome: 'deleted' },
    wake: { hint: 'one', payload: '0' },
  })
  expect(remove(remove(created.state).state).reply).toEqual({ outcome: 'deleted' })
  expect(remove(FREE)).toMatchObject({ reply: { outcome: 'missing' }, wake: false })
})
