import { describe, expect, test } from 'vitest'
import * as semaphore from '../../../../src/engine/model/semaphore.ts'
import { FREE, isEmpty, type KeyState } from '../../../../src/engine/model/state.ts'
import type { SemaphoreAcquire, SemaphoreAdd } from '../../../../src/engine/operations.ts'

const base = { name: 'x', request: 'r1', requestMs: 60_000 }
const free = (count: number, expiresAtMs = Infinity): KeyState => ({
  value: { kind: 'count', count },
  expiresAtMs,
  tombstones: new Map(),
})
const acquire = (state: KeyState, overrides: Partial<SemaphoreAcquire> = {}, nowMs = 0) =>
  semaphore.acquire(state, { op: 'semaphore.acquire', ...base, permits: 1, initial: -1, ...overrides }, nowMs)
const end = (state: KeyState, permits: number, nowMs = 0) =>
  semaphore.end(state, { op: 'semaphore.end', ...base, permits }, nowMs)
const add = (state: KeyState, overrides: Partial<SemaphoreAdd> = {}, nowMs = 0) =>
  semaphore.add(state, { op: 'semaphore.add', ...base, permits: 1, initial: 0, ...overrides }, nowMs)
const countOf = ({ value }: KeyState) => (value?.kind === 'count' ? value.count : undefined)

describe('semaphore.acquire', () => {
  test('grants all requested permits or none', () => {
    expect(acquire(free(3), { permits: 3 })).toMatchObject({
      reply: { outcome: 'granted', left: 0 },
      wake: false,
    })
    const { state, reply } = acquire(free(3), { permits: 4 })
    expect(reply).toEqual({ outcome: 'busy', available: 3 })
    expect(state).toEqual(free(3))
  })

  test("takes permits only once for a repeated request, as long as the request's idempotency record exists", () => {
    const { state } = acquire(free(3), { permits: 2 })
    const again = acquire(state, { permits: 2 }, 59_999)
    expect(again.reply).toEqual({ outcome: 'granted', left: 1 })
    expect(countOf(again.state)).toBe(1)
    expect(acquire(state, { permits: 1 }, 60_000).reply).toEqual({ outcome: 'granted', left: 0 })
  })

  test('initialises a missing counter, and publishes the number of permits left', () => {
    expect(acquire(FREE).reply).toEqual({ outcome: 'uninitialised' })
    const { state, wake } = acquire(FREE, { initial: 5, permits: 2 })
    expect([countOf(state), state.expiresAtMs]).toEqual([3, Infinity])
    expect(wake).toEqual({ hint: 'one', payload: '3' })
    expect(acquire(FREE, { initial: 2, permits: 2 }).wake).toBe(false)
  })

  test('reinitialises an expired counter', () => {
    expect(countOf(acquire(free(0, 100), { initial: 5 }, 100).state)).toBe(4)
    expect(acquire(free(0, 100), { initial: 5 }, 99).reply).toEqual({ outcome: 'busy', available: 0 })
  })
})

describe('semaphore.end', () => {
  test('returns the permits once, and refuses a late duplicate of the acquisition', () => {
    const { state, reply, wake } = end(acquire(free(3), { permits: 2 }).state, 2)
    expect([countOf(state), reply, wake]).toEqual([3, { outcome: 'released' }, { hint: 'one', payload: '3' }])
    expect(countOf(end(state, 2).state)).toBe(3)
    expect(acquire(state, { permits: 2 }).reply).toEqual({ outcome: 'dead' })
  })

  test('undoes the `acquire` or `add` with the given request id, and changes nothing for an unknown id', () => {
    expect(countOf(end(acquire(free(3), { permits: 2 }).state, 0).state)).toBe(3)
    expect(countOf(end(add(free(3), { permits: -7 }).state, 0).state)).toBe(3)
    const { state, reply } = end(free(3), 0)
    expect([countOf(state), reply]).toEqual([3, { outcome: 'marked' }])
  })

  test('does not create a missing counter', () => {
    const { state, reply } = end(FREE, 2)
    expect([countOf(state), reply]).toEqual([undefined, { outcome: 'gone' }])
  })
})

describe('semaphore.add', () => {
  test('keeps the TTL, and never publishes a negative count', () => {
    const { state, wake } = add(free(1, 500), { permits: -3 })
    expect([countOf(state), state.expiresAtMs, wake]).toEqual([-2, 500, { hint: 'one', payload: '0' }])
    expect(add(free(0)).wake).toEqual({ hint: 'all', payload: '1' })
  })

  test('refuses to exceed MAX_SAFE_INTEGER', () => {
    const full = free(Number.MAX_SAFE_INTEGER)
    expect(add(full).reply).toEqual({ outcome: 'overflow' })
    expect(countOf(add(full).state)).toBe(Number.MAX_SAFE_INTEGER)
  })
})

test('semaphore.drain takes all available permits, and leaves a negative count unchanged', () => {
  const drain = (state: KeyState) => semaphore.drain(state, { op: 'semaphore.drain', ...base, initial: 0 }, 0)
  expect(drain(free(4)).reply).toEqual({ outcome: 'drained', permits: 4 })
  expect(countOf(drain(free(4)).state)).toBe(0)
  expect(countOf(drain(free(-4)).state)).toBe(-4)
  expect(countOf(drain(FREE).state)).toBeUndefined()
  expect(drain(drain(free(4)).state).reply).toEqual({ outcome: 'drained', permits: 4 })
})

test('a semaphore state is empty once its idempotency records have expired', () => {
  const { state } = end(FREE, 0)
  expect(isEmpty(state)).toBe(false)
  expect(isEmpty(semaphore.inspect(state, {}, 60_000).state)).toBe(true)
})
