import fc from 'fast-check'
import { expect, test } from 'vitest'
import { decodeQueue } from '../../../../../src/stores/sql/rows/codec.js'

const entry = fc.record({ waiter: fc.stringMatching(/^[0-9a-f]{1,16}$/), sinceMs: fc.maxSafeNat() })
const queue = fc.record({ entries: fc.array(entry, { minLength: 1 }), endMs: fc.maxSafeNat() })

test('decodeQueue reads every queue that the statements write', () => {
  fc.assert(
    fc.property(queue, ({ entries, endMs }) => {
      const text = ['4', endMs, ...entries.map(({ waiter, sinceMs }) => `${waiter}:${sinceMs}`)].join(' ')
      expect(decodeQueue(text)).toEqual({ entries, endMs })
    }),
  )
})

test('decodeQueue finds only well-formed entries in arbitrary text', () => {
  const unit = fc.oneof(
    fc.constantFrom(' ', ':', '1', 'a', '-', 'a:1'),
    fc.string({ unit: 'binary', maxLength: 2 }),
  )
  fc.assert(
    fc.property(fc.constantFrom('', '4 ', '4 1 ', '3 1 '), fc.string({ unit }), (start, rest) => {
      const text = start + rest
      for (const { waiter, sinceMs } of decodeQueue(text)?.entries ?? []) {
        expect(text).toMatch(/^4 \d+ /)
        expect(waiter).toMatch(/^[0-9a-f]+$/)
        expect(sinceMs).toBeGreaterThanOrEqual(0)
      }
    }),
  )
})
