import { expect, test } from 'vitest'
import { FREE, type KeyState } from '../../../../../src/engine/model/state.ts'
import { encode } from '../../../../../src/stores/sql/rows/codec.ts'
import { cacheExpiryMs } from '../../../../../src/stores/sql/rows/row-cache.ts'

const HELD: KeyState = { ...FREE, value: { kind: 'lock', counts: new Map([['me', 1]]) }, expiresAtMs: 30_000 }

test.each<[string, KeyState, number]>([
  ['keeps a lock until it expires', HELD, 30_000],
  ['keeps a row until its tombstones expire', { ...HELD, tombstones: new Map([['he', 60_000]]) }, 60_000],
  ['keeps a fenced lock only for its lease, although the token outlives it', { ...HELD, token: 7 }, 30_000],
  ['does not keep the token of a free lock', { ...FREE, token: 7 }, 0],
  ['does not keep a clock token for as long as its row', { ...FREE, token: 7, isClockToken: true }, 0],
  ['does not keep a permit counter', { ...FREE, value: { kind: 'count', count: 2 } }, 0],
])('the SQL row cache %s', (_title, state, untilMs) => {
  expect(cacheExpiryMs(encode(state), state)).toBe(untilMs)
})
