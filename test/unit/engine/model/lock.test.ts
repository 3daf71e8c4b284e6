import { describe, expect, test } from 'vitest'
import * as lock from '../../../../src/engine/model/lock.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'
import type { LockAcquire, ReleaseRequest } from '../../../../src/engine/operations.ts'

const A = 'client:1'
const B = 'client:2'
const name = 'orders'

const held = (counts: Record<string, number>, expiresAtMs = 10_000): KeyState => ({
  value: { kind: 'lock', counts: new Map(Object.entries(counts)) },
  expiresAtMs,
  tombstones: new Map(),
})
const unrelatedData = (hash: boolean): KeyState => ({
  value: { kind: 'unrelated', hash },
  expiresAtMs: Infinity,
  tombstones: new Map(),
})
const withTombstone = (state: KeyState, owner: string, endMs: number): KeyState => ({
  ...state,
  tombstones: new Map([[owner, endMs]]),
})
const acquire = (state: KeyState, overrides: Partial<LockAcquire> = {}, nowMs = 0) =>
  lock.acquire(state, { op: 'lock.acquire', name, owner: A, count: 1, leaseMs: 5_000, ...overrides }, nowMs)
const release = (state: KeyState, overrides: Partial<ReleaseRequest<'lock.release'>> = {}, nowMs = 0) =>
  lock.release(state, { op: 'lock.release', name, owner: A, keepMs: 0, tombstoneMs: 0, ...overrides }, nowMs)
const leave = (state: KeyState, count: number, nowMs = 0) =>
  lock.leave(state, { op: 'lock.leave', name, owner: A, count }, nowMs)

describe('lock.acquire', () => {
  test('grants a free lock with a TTL of exactly leaseMs', () => {
    const { state, reply, wake } = acquire(FREE, {}, 100)
    expect(reply).toEqual({ outcome: 'granted' })
    expect(state).toEqual(held({ [A]: 1 }, 5_100))
    expect(wake).toBe(false)
  })

  test('grants a held lock in the millisecond it expires, not before', () => {
    const before = held({ [B]: 3 }, 10_000)
    expect(acquire(before, {}, 9_999).reply).toEqual({ outcome: 'busy', ttlMs: 1, holder: B })
    expect(acquire(before, {}, 10_000).state).toEqual(held({ [A]: 1 }, 15_000))
  })

  test('changes nothing when repeated, except to extend a TTL that is shorter than requested', () => {
    const once = acquire(FREE, {}, 0).state
    expect(acquire(once, {}, 0)).toEqual({ state: once, reply: { outcome: 'granted' }, wake: false })
    expect(acquire(once, {}, 1_000).state.expiresAtMs).toBe(6_000)
    expect(acquire(held({ [A]: 1 }, 90_000), {}, 0).state.expiresAtMs).toBe(90_000)
  })

  test('sets the hold count to the requested value, and never lowers it', () => {
    expect(acquire(held({ [A]: 1 }), { count: 2 }).state).toEqual(held({ [A]: 2 }))
    expect(acquire(held({ [A]: 2 }), { count: 2 }).state).toEqual(held({ [A]: 2 }))
    expect(acquire(held({ [A]: 3 }), { count: 1 }).state).toEqual(held({ [A]: 3 }))
  })

  test('does not create a missing key when the request is a re-entry', () => {
    expect(acquire(FREE, { count: 2 })).toEqual({ state: FREE, reply: { outcome: 'lost' }, wake: false })
    expect(acquire(held({ [B]: 1 }), { count: 2 }).reply).toEqual({ outcome: 'lost' })
  })

  test('refuses an owner with a tombstone until the tombstone expires', () => {
    const state = withTombstone(FREE, A, 60_000)
    expect(acquire(state, {}, 59_999).reply).toEqual({ outcome: 'dead' })
    expect(acquire(state, { owner: B }, 0).reply).toEqual({ outcome: 'granted' })
    expect(acquire(state, {}, 60_000).reply).toEqual({ outcome: 'granted' })
  })

  test("gives the holder's key a TTL if it has none, and reports such a key to other callers with TTL -1", () => {
    expect(acquire(held({ [A]: 1 }, Infinity)).state.expiresAtMs).toBe(5_000)
    expect(acquire(held({ [B]: 1 }, Infinity)).reply).toEqual({ outcome: 'busy', ttlMs: -1, holder: B })
  })

  test.each([true, false])('leaves unrelated data unchanged (hash: %s)', (hash) => {
    expect(acquire(unrelatedData(hash))).toEqual({
      state: unrelatedData(hash),
      reply: { outcome: 'wrongType' },
      wake: false,
    })
  })
})

describe('lock.leave', () => {
  test('lowers the hold count and keeps the TTL', () => {
    expect(leave(held({ [A]: 3 }), 2).state).toEqual(held({ [A]: 2 }))
    expect(leave(held({ [A]: 2 }), 2)).toEqual({
      state: held({ [A]: 2 }),
      reply: { outcome: 'kept' },
      wake: false,
    })
    expect(leave(held({ [A]: 1 }), 2).state).toEqual(held({ [A]: 1 }))
  })

  test("reports 'gone' for a free lock, 'taken' for another holder, and 'wrongType' for a wrong type", () => {
    expect(leave(FREE, 1).reply).toEqual({ outcome: 'gone' })
    expect(leave(held({ [A]: 2 }), 1, 10_000).reply).toEqual({ outcome: 'gone' })
    expect(leave(held({ [B]: 1 }), 1).reply).toEqual({ outcome: 'taken' })
    expect(leave(unrelatedData(true), 1).reply).toEqual({ outcome: 'taken' })
    expect(leave(unrelatedData(false), 1).reply).toEqual({ outcome: 'wrongType' })
  })
})

describe('lock.release', () => {
  test('frees the lock whatever the hold count, and wakes a waiter', () => {
    expect(release(held({ [A]: 4 }))).toEqual({ state: FREE, reply: { outcome: 'released' }, wake: true })
  })

  test('keeps the lock until the minimum hold time ends, and wakes a waiter only on the first release', () => {
    const { state, reply, wake } = release(held({ [A]: 1 }, 90_000), { keepMs: 2_000 }, 1_000)
    expect(state).toEqual(held({ [`${A}:0`]: 1 }, 3_000))
    expect(reply).toEqual({ outcome: 'released' })
    expect(wake).toBe(true)
    expect(release(state, { keepMs: 5_000 }, 1_500)).toEqual({ state, reply, wake: false })
  })

  test("leaves another owner's lock unchanged", () => {
    const theirs = held({ [B]: 1 })
    for (const keepMs of [0, 500])
      expect(release(theirs, { keepMs })).toEqual({ state: theirs, reply: { outcome: 'taken' }, wake: false })
    expect(release(FREE).reply).toEqual({ outcome: 'gone' })
  })

  test('writes a tombstone even if the owner did not hold the lock', () => {
    expect(release(FREE, { tombstoneMs: 60_000 }, 5).state).toEqual(withTombstone(FREE, A, 60_005))
    expect(release(held({ [B]: 1 }), { tombstoneMs: 60_000 }).state.tombstones).toEqual(
      new Map([[A, 60_000]]),
    )
    expect(release(unrelatedData(false), { tombstoneMs: 60_000 }).state).toEqual(unrelatedData(false))
  })

  test("keeps another owner's field in the hash", () => {
    const { state, reply } = release(held({ [A]: 1, [B]: 2 }))
    expect(reply).toEqual({ outcome: 'released' })
    expect(state).toEqual(held({ [B]: 2 }))
  })
})

describe('lock.renew', () => {
  const renew = (state: KeyState, nowMs: number) => lock.renew(state, { owner: A, ttlMs: 5_000 }, nowMs)

  test('extends the TTL, but never shortens it or creates the key', () => {
    expect(renew(held({ [A]: 1 }, 6_000), 4_000).state.expiresAtMs).toBe(9_000)
    expect(renew(held({ [A]: 1 }, 90_000), 0).state.expiresAtMs).toBe(90_000)
    expect(renew(FREE, 0)).toEqual({ state: FREE, reply: 'gone', wake: false })
    expect(renew(held({ [A]: 1 }, 6_000), 6_000)).toEqual({ state: FREE, reply: 'gone', wake: false })
  })

  test("leaves another owner's lock and unrelated data unchanged", () => {
    for (const state of [held({ [B]: 1 }), unrelatedData(true), unrelatedData(false)])
      expect(renew(state, 0)).toEqual({ state, reply: 'taken', wake: false })
  })
})

describe('the lock model', () => {
  test('reports the holders and the TTL on `inspect`', () => {
    const inspect = (state: KeyState, nowMs = 0) =>
      lock.inspect(state, { op: 'lock.inspect', name }, nowMs).reply
    expect(inspect(FREE)).toEqual({ outcome: 'free' })
    expect(inspect(held({ [A]: 2 }), 9_000)).toEqual({
      outcome: 'held',
      ttlMs: 1_000,
      holders: new Map([[A, 2]]),
    })
    expect(inspect(held({ [A]: 2 }), 10_000)).toEqual({ outcome: 'free' })
    expect(inspect(unrelatedData(true))).toEqual({ outcome: 'wrongType' })
  })

  test('removes only the owners named in the request on a forced release', () => {
    const force = (state: KeyState, owners: string[]) =>
      lock.force(state, { op: 'lock.force', name, owners }, 0)
    expect(force(held({ [A]: 2 }), [A])).toEqual({ state: FREE, reply: { outcome: 'freed' }, wake: true })
    expect(force(held({ [B]: 1 }), [A]).reply).toEqual({ outcome: 'none' })
    expect(force(held({ [A]: 1, [B]: 1 }), [A]).state).toEqual(held({ [B]: 1 }))
    expect(force(unrelatedData(false), [A])).toEqual({
      state: unrelatedData(false),
      reply: { outcome: 'wrongType' },
      wake: false,
    })
  })
})

test('no lock operation mutates its input state', () => {
  const before = withTombstone(held({ [A]: 2 }), B, 60_000)
  const copy = structuredClone(before)
  acquire(before, { count: 3 })
  leave(before, 1)
  release(before, { tombstoneMs: 5 })
  release(before, { keepMs: 5 })
  lock.renew(before, { owner: A, ttlMs: 99_999 }, 0)
  lock.force(before, { op: 'lock.force', name, owners: [A] }, 0)
  acquire(before, {}, 100_000)
  expect(before).toEqual(copy)
})
