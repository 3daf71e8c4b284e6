import { describe, expect, test } from 'vitest'
import * as multi from '../../../../src/engine/model/multi.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'

const A = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:1'
const B = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:2'
const names = ['x', 'y', 'z']

const held = (owner: string, expiresAtMs = 10_000): KeyState => ({
  value: { kind: 'lock', counts: new Map([[owner, 1]]) },
  expiresAtMs,
  tombstones: new Map(),
})
const tombstoned: KeyState = { ...FREE, tombstones: new Map([[A, 60_000]]) }
const unrelatedHash: KeyState = { ...FREE, value: { kind: 'unrelated', hash: true } }
const unrelatedList: KeyState = { ...FREE, value: { kind: 'unrelated', hash: false } }

const acquire = (states: readonly KeyState[], nowMs = 0) =>
  multi.acquire(states, { op: 'multi.acquire', names, owner: A, leaseMs: 5_000 }, nowMs)
const release = (states: readonly KeyState[], tombstoneMs = 0) =>
  multi.release(states, { op: 'multi.release', names, owner: A, tombstoneMs }, 0)

describe('multi.acquire', () => {
  test('grants all locks if each is free or expires in this millisecond', () => {
    const { states, reply, wakes } = acquire([FREE, held(B), FREE], 10_000)
    expect(states).toEqual([held(A, 15_000), held(A, 15_000), held(A, 15_000)])
    expect(reply).toEqual({ outcome: 'granted' })
    expect(wakes).toEqual([false, false, false])
  })

  test('grants none if one lock is held, and reports its index', () => {
    const before = [FREE, held(B, 9_000), held(B)]
    const { states, reply } = acquire(before)
    expect(states).toEqual(before)
    expect(reply).toEqual({ outcome: 'busy', index: 1, ttlMs: 9_000, holder: B })
  })

  test('is idempotent, and never shortens a TTL', () => {
    expect(acquire([held(A, 5_000), held(A, 90_000), FREE]).states).toEqual([
      held(A, 5_000),
      held(A, 90_000),
      held(A, 5_000),
    ])
  })

  test('is refused when any of the locks has a tombstone for the owner or holds unrelated data', () => {
    expect(acquire([FREE, tombstoned, FREE]).reply).toEqual({ outcome: 'dead', index: 1 })
    expect(acquire([FREE, FREE, unrelatedHash]).reply).toEqual({ outcome: 'wrongType', index: 2 })
    expect(acquire([unrelatedList, FREE, FREE]).reply).toEqual({ outcome: 'wrongType', index: 0 })
    expect(acquire([unrelatedList, FREE, FREE]).states).toEqual([unrelatedList, FREE, FREE])
  })
})

describe('multi.release', () => {
  test("releases the owner's locks, and wakes waiters only for those locks", () => {
    const { states, reply, wakes } = release([held(A), FREE, held(B)])
    expect(states).toEqual([FREE, FREE, held(B)])
    expect(reply).toEqual({ results: ['released', 'gone', 'taken'] })
    expect(wakes).toEqual([true, false, false])
  })

  test('writes a tombstone for every name, held or not', () => {
    const { states } = release([held(A), FREE, held(B)], 60_000)
    expect(states.map(({ tombstones }) => tombstones.get(A))).toEqual([60_000, 60_000, 60_000])
  })

  test('releases the remaining locks when one key holds unrelated data', () => {
    const { states, reply } = release([unrelatedList, held(A), FREE])
    expect(states[1]).toEqual(FREE)
    expect(reply).toEqual({ results: ['wrongType', 'released', 'gone'] })
  })
})
