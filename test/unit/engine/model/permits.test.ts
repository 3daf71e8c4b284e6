import { describe, expect, test } from 'vitest'
import * as model from '../../../../src/engine/model/permits.ts'
import { FREE, isEmpty, type KeyState } from '../../../../src/engine/model/state.ts'
import type { PermitsAcquire } from '../../../../src/engine/operations.ts'

const name = 'downloads'
const [A, B, C] = ['a', 'b', 'c'].map((letter) => letter.repeat(32)) as [string, string, string]

/** Returns clocks on which the client and the server agree. */
const at = (ms: number): model.PermitClocks => ({ nowMs: ms, clientMs: ms, serverMs: ms })
const holding = (available: number, outstanding: Readonly<Record<string, number>> = {}): KeyState => ({
  ...FREE,
  value: { kind: 'count', count: available },
  permits: new Map(Object.entries(outstanding)),
})
const acquire = (state: KeyState, overrides: Partial<PermitsAcquire> = {}, clocks = at(0)) =>
  model.acquire(
    state,
    { op: 'permits.acquire', name, owner: A, total: undefined, leaseMs: 5_000, ...overrides },
    clocks,
  )
const release = (state: KeyState, owner = A, tombstoneMs = 0, clocks = at(0)) =>
  model.release(state, { op: 'permits.release', name, owner, keepMs: 0, tombstoneMs }, clocks)
const releaseByIds = (state: KeyState, ids: readonly string[], all = true, clocks = at(0)) =>
  model.releaseByIds(state, { op: 'permits.releaseByIds', name, ids, all }, clocks)

describe('permits.acquire', () => {
  test('grants all requested permits or none', () => {
    const both = acquire(holding(3), { owner: `${A},${B}` })
    expect(both).toEqual({
      state: holding(1, { [A]: 5_000, [B]: 5_000 }),
      reply: { outcome: 'granted', left: 1, total: 3, ttlMs: 0 },
      wake: false,
    })
    expect(acquire(holding(1), { owner: `${A},${B}` })).toEqual({
      state: holding(1),
      reply: { outcome: 'busy', available: 1, total: 1, ttlMs: Infinity },
      wake: false,
    })
    expect(acquire(holding(1)).reply).toEqual({ outcome: 'granted', left: 0, total: 1, ttlMs: 5_000 })
  })

  test('reports to a refused caller when the next permit expires', () => {
    expect(acquire(holding(0, { [B]: 4_000, [C]: 2_500 }), {}, at(1_000)).reply).toEqual({
      outcome: 'busy',
      available: 0,
      total: 2,
      ttlMs: 1_500,
    })
    expect(acquire(holding(0, { [B]: model.NEVER_EXPIRES_MS })).reply).toMatchObject({
      outcome: 'busy',
      ttlMs: Infinity,
    })
  })

  test('reclaims only as many expired permits as it needs, oldest first, and wakes a waiter', () => {
    const { state, reply, wake } = acquire(holding(0, { [B]: 1_000, [C]: 999 }), {}, at(1_000))
    expect(state).toEqual(holding(0, { [A]: 6_000, [B]: 1_000 }))
    expect(reply).toMatchObject({ outcome: 'granted' })
    expect(wake).toEqual({ hint: 'one', payload: '1' })
  })

  test('initialises a missing counter to the total minus the outstanding permits', () => {
    expect(acquire(FREE).reply).toEqual({ outcome: 'uninitialised' })
    expect(acquire(FREE, { total: 3 })).toMatchObject({
      state: holding(2, { [A]: 5_000 }),
      wake: { payload: '3' },
    })
    const orphans: KeyState = { ...FREE, permits: new Map([[B, 9_000]]) }
    expect(acquire(orphans, { total: 3 }).state).toEqual({
      ...holding(1, { [A]: 5_000, [B]: 9_000 }),
      value: { kind: 'count', count: 1, option: { permits: 3 } },
    })
  })

  test('is idempotent, and never shortens an expiry', () => {
    const { state } = acquire(holding(1))
    expect(acquire(state, { leaseMs: 1_000 }).state).toEqual(state)
    expect(acquire(state, { leaseMs: 9_000 }).state).toEqual(holding(0, { [A]: 9_000 }))
  })

  test('refuses an owner with a tombstone until the tombstone expires', () => {
    const { state } = release(holding(0, { [A]: 5_000, [B]: 5_000 }), `${A},${B}`, 60_000)
    expect(acquire(state, { owner: `${A},${B}` }).reply).toEqual({ outcome: 'dead' })
    expect(acquire(state, { owner: `${A},${B}` }, at(60_000)).reply).toMatchObject({ outcome: 'granted' })
  })

  test('uses the later of the client and server clocks to set an expiry, and the earlier one to decide whether a permit has expired', () => {
    const slow: model.PermitClocks = { nowMs: 0, clientMs: 0, serverMs: 60_000 }
    const fast: model.PermitClocks = { nowMs: 0, clientMs: 60_000, serverMs: 0 }
    for (const skewed of [slow, fast]) {
      expect(acquire(holding(1), {}, skewed).state).toEqual(holding(0, { [A]: 65_000 }))
      expect(acquire(holding(0, { [B]: 30_000 }), {}, skewed).reply).toMatchObject({
        outcome: 'busy',
        ttlMs: 30_000,
      })
    }
  })

  test('leaves unrelated data unchanged', () => {
    const data: KeyState = { ...FREE, value: { kind: 'unrelated', hash: false } }
    expect(acquire(data, { total: 3 })).toEqual({ state: data, reply: { outcome: 'wrongType' }, wake: false })
  })
})

describe('releasing leased permits', () => {
  test('returns each permit only once', () => {
    const first = release(holding(1, { [A]: 5_000, [B]: 5_000 }), `${A},${B}`)
    expect(first).toEqual({
      state: holding(3),
      reply: { outcome: 'released' },
      wake: { hint: 'one', payload: '2' },
    })
    expect(release(first.state, `${A},${B}`)).toEqual({
      state: holding(3),
      reply: { outcome: 'gone' },
      wake: false,
    })
  })

  test('publishes the number of available permits when one permit is released, or 0 if that number is negative', () => {
    expect(release(holding(4, { [A]: 5_000 })).wake).toEqual({ hint: 'one', payload: '5' })
    expect(release(holding(-4, { [A]: 5_000 })).wake).toEqual({ hint: 'one', payload: '0' })
  })

  test('by id releases either all permits or as many as possible, as the request specifies, and skips expired permits', () => {
    const state = holding(0, { [A]: 5_000, [B]: 1_000 })
    expect(releaseByIds(state, [A, B], true, at(1_000))).toEqual({
      state,
      reply: { outcome: 'none' },
      wake: false,
    })
    expect(releaseByIds(state, [A, B], false, at(1_000))).toMatchObject({
      reply: { outcome: 'released', number: 1 },
      wake: { payload: '1' },
    })
    expect(releaseByIds(state, [C], false).reply).toEqual({ outcome: 'none' })
  })
})

describe('maintaining leased permits', () => {
  const renew = (state: KeyState, owner: string, ttlMs: number, clocks = at(0)) =>
    model.renew(state, { owner, ttlMs }, clocks)

  test("a renewal extends all of an owner's permits or none", () => {
    const state = holding(0, { [A]: 5_000, [B]: 40_000 })
    expect(renew(state, `${A},${B}`, 30_000)).toMatchObject({
      reply: 'renewed',
      state: holding(0, { [A]: 30_000, [B]: 40_000 }),
    })
    expect(renew(state, `${A},${C}`, 30_000)).toMatchObject({ reply: 'gone', state })
    expect(renew(state, A, 30_000, at(5_000))).toMatchObject({ reply: 'gone', state })
  })

  test('an update shortens or extends a lease, and permits.ttl reports the remaining time', () => {
    const state = holding(0, { [A]: 5_000 })
    const update = (leaseMs: number, before = state, request = 'r') =>
      model.update(before, { op: 'permits.update', name, id: A, leaseMs, request }, at(1_000))
    const soon = update(1_000).state
    expect(soon.permits).toEqual(new Map([[A, 2_000]]))
    const later = update(9_000, soon, 'another')
    expect(later.state.permits).toEqual(new Map([[A, 10_000]]))
    // A late duplicate changes nothing.
    expect(update(1_000, later.state)).toEqual({
      state: later.state,
      reply: { outcome: 'updated' },
      wake: false,
    })
    const ttlOf = (id: string, ms: number) => model.ttl(state, { op: 'permits.ttl', name, id }, at(ms)).reply
    expect(ttlOf(A, 1_000)).toEqual({ outcome: 'held', ttlMs: 4_000 })
    expect(ttlOf(A, 5_000)).toEqual({ outcome: 'gone' })
    expect(ttlOf(B, 0)).toEqual({ outcome: 'gone' })
  })

  test('counting the permits also makes expired permits available again', () => {
    const count = (state: KeyState) => model.count(state, { op: 'permits.count', name }, at(1_000))
    expect(count(holding(1, { [A]: 1_000, [B]: 1_001 }))).toEqual({
      state: holding(2, { [B]: 1_001 }),
      reply: { outcome: 'counted', available: 2, acquired: 1, source: 'other' },
      wake: { hint: 'one', payload: '2' },
    })
    expect(count(FREE).reply).toEqual({ outcome: 'uninitialised', acquired: 0 })
  })
})

describe('the permit counter', () => {
  const set = (state: KeyState, permits: number, request = 'r') =>
    model.set(state, { op: 'permits.set', name, permits, follows: false, request }, at(0))
  const add = (state: KeyState, permits: number, request = 'r') =>
    model.add(state, { op: 'permits.add', name, permits, total: undefined, request }, at(0))
  const trySet = (state: KeyState, permits: number, request = 'r') =>
    model.trySet(state, { op: 'permits.try-set', name, permits, request }, at(0))

  test('is set from a total that includes the permits that are currently held', () => {
    expect(set(holding(1, { [A]: 5_000 }), 7)).toMatchObject({
      state: { value: { count: 6 } },
      wake: { payload: '7' },
    })
    expect(set(holding(1, { [A]: 5_000 }), 0).state).toMatchObject({ value: { count: -1 } })
    expect(set(holding(1, { [A]: 5_000 }), 2).wake).toBe(false)
    expect(trySet(FREE, 3)).toMatchObject({ state: { value: { count: 3 } }, wake: { payload: '3' } })
    expect(trySet(holding(1), 3).reply).toEqual({ outcome: 'exists' })
    expect(add(holding(1), -3)).toMatchObject({ state: { value: { count: -2 } }, wake: false })
  })

  test('is changed only once by a repeated request', () => {
    const once = add(holding(1), 2).state
    expect(add(once, 2)).toEqual({ state: once, reply: { outcome: 'set' }, wake: false })
    expect(set(once, 9)).toEqual({ state: once, reply: { outcome: 'set' }, wake: false })
    const initialised = trySet(FREE, 3).state
    expect(trySet(initialised, 3).reply).toEqual({ outcome: 'set' })
    const same = set(holding(3), 3).state
    expect(set({ ...same, value: { kind: 'count', count: 8 } }, 3).state.value).toEqual({
      kind: 'count',
      count: 8,
    })
    const refused = trySet(holding(1), 3).state
    expect(trySet({ ...refused, value: undefined }, 3).reply).toEqual({ outcome: 'exists' })
  })

  test('refuses a change that would take the total, including held permits, outside the safe integer range', () => {
    const max = Number.MAX_SAFE_INTEGER
    for (const [state, change] of [
      [holding(max), 1],
      [holding(max - 1, { [A]: 5_000 }), 1],
      [holding(-max), -1],
    ] as const) {
      const { state: after, reply, wake } = add(state, change)
      expect([after.value, reply, wake]).toEqual([state.value, { outcome: 'overflow' }, false])
      expect(add({ ...after, value: { kind: 'count', count: 0 } }, change).reply).toEqual({
        outcome: 'overflow',
      })
    }
    expect(add(holding(max - 2, { [A]: 5_000 }), 1).reply).toEqual({ outcome: 'set' })
    expect(release(holding(max, { [A]: 5_000 })).state).toEqual(holding(max))
    expect(acquire(holding(2 ** 53)).reply).toEqual({ outcome: 'wrongType' })
  })

  test('does not count as an empty state while a permit is held', () => {
    expect(isEmpty({ ...FREE, permits: new Map() })).toBe(true)
    expect(isEmpty({ ...FREE, permits: new Map([[A, 1]]) })).toBe(false)
  })
})
