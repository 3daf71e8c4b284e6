import { expect, test } from 'vitest'
import { FREE, type KeyState } from '../../../../../src/engine/model/state.js'
import { encode } from '../../../../../src/stores/sql/rows/codec.js'
import { cacheExpiryMs } from '../../../../../src/stores/sql/rows/row-cache.js'

const HELD: KeyState = { ...FREE, value: { kind: 'lock', counts: new Map([['me', 1]]) }, expiresAtMs: 30_000 }

test.each<[string, KeyState, number]>([
  ['a lock is known until it ends', HELD, 30_000],
  ['and so are its tombstones', { ...HELD, tombstones: new Map([['he', 60_000]]) }, 60_000],
  ['of a fenced lock the token outlives the lease, and is not remembered', { ...HELD, token: 7 }, 30_000],
  ['nor is the token of a free one', { ...FREE, token: 7 }, 0],
  ['nor a number of permits', { ...FREE, value: { kind: 'count', count: 2 } }, 0],
])('%s', (_title, state, untilMs) => {
  expect(cacheExpiryMs(encode(state))).toBe(untilMs)
})
