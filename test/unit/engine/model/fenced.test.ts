import { describe, expect, test } from 'vitest'
import * as fenced from '../../../../src/engine/model/fenced.ts'
import * as lock from '../../../../src/engine/model/lock.ts'
import * as spin from '../../../../src/engine/model/spin.ts'
import { withoutExpired, FREE, isEmpty, type KeyState } from '../../../../src/engine/model/state.ts'
import type { FencedAcquire } from '../../../../src/engine/operations.ts'

const A = 'client:1'
const B = 'client:2'
const name = 'orders'
const WALL_MS = 1_800_000_000_000

const held = (owner: string, token?: number, expiresAtMs = 5_000): KeyState => ({
  value: { kind: 'lock', counts: new Map([[owner, 1]]) },
  expiresAtMs,
  tombstones: new Map(),
  ...(token !== undefined && { token }),
})
const acquire = (state: KeyState, overrides: Partial<FencedAcquire> = {}, nowMs = 0) =>
  fenced.acquire(
    state,
    { op: 'fenced.acquire', name, owner: A, count: 1, leaseMs: 5_000, ...overrides },
    { nowMs, wallMs: WALL_MS },
  )
const token = (state: KeyState, nowMs = 0) =>
  fenced.token(state, { op: 'fenced.token', name }, { nowMs, wallMs: WALL_MS }).reply

describe('the fenced lock model', () => {
  test('issues a new token for a first acquire, a nested acquire and a repeated acquire', () => {
    const first = acquire(FREE)
    expect(first).toEqual({ state: held(A, 1), reply: { outcome: 'granted', token: 1 }, wake: false })
    const nested = acquire(first.state, { count: 2 })
    expect(nested.reply).toEqual({ outcome: 'granted', token: 2 })
    const repeated = acquire(nested.state, { count: 2 })
    expect(repeated.reply).toEqual({ outcome: 'granted', token: 3 })
    expect(repeated.state.value).toEqual(nested.state.value)
  })

  test('issues the wall time in microseconds as a clock token, unless the counter has reached it', () => {
    const micros = WALL_MS * 1_000
    const replies = [7, micros, micros + 5].map(
      (last) => acquire({ ...FREE, token: last }, { fencingTokens: 'clock' }).reply,
    )
    expect(replies).toMatchObject([{ token: micros }, { token: micros + 1 }, { token: micros + 6 }])
  })

  test('does not consume a token when it refuses a caller', () => {
    const state = held(B, 7)
    expect(acquire(state)).toMatchObject({ state, reply: { outcome: 'busy', holder: B } })
    expect(acquire(state, { count: 2 })).toMatchObject({ state, reply: { outcome: 'lost' } })
    const dead: KeyState = { ...FREE, token: 7, tombstones: new Map([[A, 60_000]]) }
    expect(acquire(dead)).toMatchObject({ state: dead, reply: { outcome: 'dead' } })
  })

  test('keeps the token counter across expiry, release and forced release', () => {
    const ends = [
      withoutExpired(held(A, 7), 5_000),
      lock.release(held(A, 7), { op: '', name, owner: A, keepMs: 0, tombstoneMs: 0 }, 0).state,
      lock.force(held(A, 7), { op: '', name, owners: [A] }, 0).state,
    ]
    for (const state of ends) {
      expect(state).toEqual({ ...FREE, token: 7 })
      expect(isEmpty(state)).toBe(false)
      expect(token(state)).toEqual({ outcome: 'known', token: 7 })
      expect(acquire(state).reply).toEqual({ outcome: 'granted', token: 8 })
    }
  })

  test.each(['unrelated', Number.MAX_SAFE_INTEGER] as const)(
    'refuses with badToken if the stored token is %s',
    (last) => {
      const free: KeyState = { ...FREE, token: last }
      expect(acquire(free)).toEqual({ state: free, reply: { outcome: 'badToken' }, wake: false })
      const mine: KeyState = { ...held(A), token: last }
      expect(acquire(mine, { count: 2 })).toEqual({
        state: mine,
        reply: { outcome: 'badToken' },
        wake: false,
      })
      expect(token(free)).toEqual(
        last === 'unrelated' ? { outcome: 'badToken' } : { outcome: 'known', token: last },
      )
    },
  )

  test('reports token 0 before the first grant', () => {
    expect(token(FREE)).toEqual({ outcome: 'known', token: 0 })
    expect(token(held(B))).toEqual({ outcome: 'known', token: 0 })
  })
})

describe('the spin lock model', () => {
  test('releases like a lock, but wakes no waiter', () => {
    const end = { op: '', name, owner: A, keepMs: 0, tombstoneMs: 0 }
    expect(spin.release(held(A), end, 0)).toEqual({ ...lock.release(held(A), end, 0), wake: false })
    const force = { op: '', name, owners: [A] }
    expect(spin.force(held(A), force, 0)).toEqual({ ...lock.force(held(A), force, 0), wake: false })
    expect(spin.release(held(A), { ...end, keepMs: 700 }, 100).wake).toBe(false)
  })
})
