import { describe, expect, test } from 'vitest'
import * as mutex from '../../../../src/engine/model/mutex.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'
import type { MutexAcquire, ReleaseRequest } from '../../../../src/engine/operations.ts'

const A = 'client:1'
const B = 'the token of another library'
const name = 'report'

const held = (owner: string, expiresAtMs = 10_000): KeyState => ({
  value: { kind: 'mutex', owner },
  expiresAtMs,
  tombstones: new Map(),
})
const unrelatedData: KeyState = {
  value: { kind: 'unrelated', hash: true },
  expiresAtMs: 500,
  tombstones: new Map(),
}
const acquire = (state: KeyState, overrides: Partial<MutexAcquire> = {}, nowMs = 0) =>
  mutex.acquire(state, { op: 'mutex.acquire', name, owner: A, leaseMs: 5_000, ...overrides }, nowMs)
const release = (state: KeyState, overrides: Partial<ReleaseRequest<'mutex.release'>> = {}, nowMs = 0) =>
  mutex.release(
    state,
    { op: 'mutex.release', name, owner: A, keepMs: 0, tombstoneMs: 0, ...overrides },
    nowMs,
  )

describe('mutex.acquire', () => {
  test('grants a free mutex, or a held one in the millisecond it expires', () => {
    expect(acquire(FREE)).toEqual({ state: held(A, 5_000), reply: { outcome: 'granted' }, wake: false })
    expect(acquire(held(B), {}, 9_999).reply).toEqual({ outcome: 'busy', ttlMs: 1, holder: B })
    expect(acquire(held(B), {}, 10_000).state).toEqual(held(A, 15_000))
  })

  test('is idempotent, and never shortens a finite TTL', () => {
    expect(acquire(held(A, 90_000)).state).toEqual(held(A, 90_000))
    expect(acquire(held(A, 1_000)).state).toEqual(held(A, 5_000))
    expect(acquire(held(A, Infinity)).state).toEqual(held(A, 5_000))
  })

  test('refuses an owner with a tombstone, unless that owner holds the mutex', () => {
    const tombstones = new Map([[A, 60_000]])
    expect(acquire({ ...FREE, tombstones }).reply).toEqual({ outcome: 'dead' })
    expect(acquire({ ...held(A), tombstones }).reply).toEqual({ outcome: 'granted' })
    expect(acquire({ ...FREE, tombstones }, {}, 60_000).reply).toEqual({ outcome: 'granted' })
  })

  test('leaves data of another type unchanged', () => {
    expect(acquire(unrelatedData)).toEqual({
      state: unrelatedData,
      reply: { outcome: 'wrongType' },
      wake: false,
    })
    expect(acquire(unrelatedData, {}, 500).reply).toEqual({ outcome: 'granted' })
  })
})

describe('mutex.release', () => {
  test('deletes the key only if the owner matches', () => {
    expect(release(held(A))).toEqual({ state: FREE, reply: { outcome: 'released' }, wake: true })
    expect(release(held(B))).toEqual({ state: held(B), reply: { outcome: 'taken' }, wake: false })
    expect(release(held(A), {}, 10_000)).toEqual({ state: FREE, reply: { outcome: 'gone' }, wake: false })
    expect(release(unrelatedData).reply).toEqual({ outcome: 'wrongType' })
  })

  test('keeps the key for the minimum hold time only when the caller owns the mutex', () => {
    expect(release(held(A, 90_000), { keepMs: 700 }, 100)).toEqual({
      state: held(`${A}:0`, 800),
      reply: { outcome: 'released' },
      wake: true,
    })
    expect(release(held(B), { keepMs: 700 }).state).toEqual(held(B))
  })

  test('writes a tombstone regardless of the current holder', () => {
    for (const state of [FREE, held(A), held(B)])
      expect(release(state, { tombstoneMs: 60_000 }, 5).state.tombstones).toEqual(new Map([[A, 60_005]]))
    expect(release(unrelatedData, { tombstoneMs: 60_000 }).state).toBe(unrelatedData)
  })
})

test('mutex.renew extends the TTL only for the owner, and never shortens it', () => {
  const renew = (state: KeyState, nowMs = 0) => mutex.renew(state, { owner: A, ttlMs: 20_000 }, nowMs)
  expect(renew(held(A)).state).toEqual(held(A, 20_000))
  expect(renew(held(A, 90_000)).state).toEqual(held(A, 90_000))
  expect(renew(held(B))).toEqual({ state: held(B), reply: 'taken', wake: false })
  expect(renew(unrelatedData).reply).toBe('taken')
  expect(renew(held(A), 10_000).reply).toBe('gone')
})

test('mutex.inspect reports the holder and the TTL', () => {
  const inspect = (state: KeyState) => mutex.inspect(state, { op: 'mutex.inspect', name }, 0).reply
  expect(inspect(held(B))).toEqual({ outcome: 'held', ttlMs: 10_000, holders: new Map([[B, 1]]) })
  expect(inspect(FREE)).toEqual({ outcome: 'free' })
  expect(inspect(unrelatedData)).toEqual({ outcome: 'wrongType' })
})

test('mutex.force frees the mutex only when the request names its current holder', () => {
  const force = (state: KeyState, owners: string[]) =>
    mutex.force(state, { op: 'mutex.force', name, owners }, 0)
  expect(force(held(B), [B])).toEqual({ state: FREE, reply: { outcome: 'freed' }, wake: true })
  expect(force(held(B), [A])).toEqual({ state: held(B), reply: { outcome: 'none' }, wake: false })
  expect(force(unrelatedData, [B])).toEqual({
    state: unrelatedData,
    reply: { outcome: 'wrongType' },
    wake: false,
  })
})
