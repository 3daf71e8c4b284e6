import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { RequestRecords } from '../../../../../src/engine/model/request-records.js'
import { withoutExpired, FREE, type KeyState } from '../../../../../src/engine/model/state.js'
import { FOREVER_MS } from '../../../../../src/stores/sql/dialects/dialect.js'
import { decode, encode } from '../../../../../src/stores/sql/rows/codec.js'

const text = fc.string({ unit: 'binary', maxLength: 8 })
const timeMs = fc.integer({ min: 1, max: 1_000 })
const count = fc.integer({ min: -5, max: 5 })
const ends = fc.array(fc.tuple(text, timeMs), { maxLength: 3 }).map((pairs) => new Map(pairs))
const counts = fc.array(fc.tuple(text, count), { maxLength: 3 }).map((pairs) => new Map(pairs))

const value = fc.oneof(
  fc.constant(undefined),
  fc.record({ kind: fc.constant('lock' as const), counts }),
  fc.record({ kind: fc.constant('mutex' as const), owner: text }),
  fc.record({ kind: fc.constant('count' as const), count }),
  fc.record({ kind: fc.constant('read-write' as const), mode: fc.constantFrom('read', 'write'), counts }),
)

const notes = fc
  .array(fc.tuple(text, fc.record({ note: text, endMs: timeMs })), { maxLength: 4 })
  .map((noted) => noted.reduce((all, [request, note]) => all.with(request, note), new RequestRecords()))

const states: fc.Arbitrary<KeyState> = fc
  .record(
    {
      value,
      expiresAtMs: fc.oneof(timeMs, fc.constant(Infinity)),
      tombstones: ends,
      token: fc.nat(),
      holds: ends,
      fair: fc.record({ owners: fc.array(text, { maxLength: 3 }), deadlines: ends }),
      requests: notes,
      round: fc.record({ id: fc.option(text, { nil: undefined }), undone: fc.nat(3), endMs: timeMs }),
      permits: ends,
      reservation: fc.record({ id: text, waitedMs: timeMs, permits: fc.nat(), endMs: timeMs }),
    },
    { requiredKeys: ['value', 'expiresAtMs', 'tombstones'] },
  )
  .map((state) => ({ ...state, expiresAtMs: state.value === undefined ? Infinity : state.expiresAtMs }))

/** What a state says, without what says nothing. */
function plain(state: KeyState): unknown {
  const parts = Object.entries({ ...state, requests: new Map(state.requests ?? []) })
  const said = parts.filter(([, part]) => part !== undefined && !(part instanceof Map && part.size === 0))
  return Object.fromEntries(said)
}

describe('a state in a row', () => {
  test('is read as it was written, at any time', () => {
    fc.assert(
      fc.property(states, fc.nat(1_100), (state, nowMs) => {
        const read = decode(encode(state))
        expect(plain(read)).toEqual(plain(state))
        expect(plain(withoutExpired(read, nowMs))).toEqual(plain(withoutExpired(state, nowMs)))
      }),
      { seed: 42, numRuns: 500 },
    )
  })

  test('says nothing any more from the time on that its row names', () => {
    fc.assert(
      fc.property(states, (state) => {
        const { goneMs } = encode(state)
        if (goneMs < FOREVER_MS) expect(plain(withoutExpired(state, goneMs))).toEqual(plain(FREE))
        if (goneMs > 1 && goneMs < FOREVER_MS)
          expect(plain(withoutExpired(state, goneMs - 1))).not.toEqual(plain(FREE))
      }),
      { seed: 42, numRuns: 500 },
    )
  })

  test('keeps the longest lease finite', () => {
    const state: KeyState = {
      ...FREE,
      value: { kind: 'mutex', owner: 'me' },
      expiresAtMs: Date.now() + FOREVER_MS,
    }
    expect(decode(encode(state)).expiresAtMs).toBe(FOREVER_MS - 1)
  })

  test("reads the longest lease of c80bc81's reader as finite", () => {
    const text = JSON.stringify({ r: [['me', 1]], h: [['me:rwlock_timeout:1', Date.now() + FOREVER_MS]] })
    expect(decode({ untilMs: FOREVER_MS, doc: text }).expiresAtMs).toBe(FOREVER_MS - 1)
  })

  test('that somebody else has written is no lock, and not free', () => {
    for (const theirs of ['x', '[]', '2', 'null', '"lock"'])
      expect(decode({ untilMs: FOREVER_MS, doc: theirs }).value).toEqual({ kind: 'foreign', hash: false })
  })
})
