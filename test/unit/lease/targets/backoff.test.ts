import { afterEach, describe, expect, test, vi } from 'vitest'
import { constantBackoff, exponentialBackoff } from '../../../../src/index.ts'
import { BackoffDelays } from '../../../../src/lease/targets/backoff.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

/** Returns the first delays of a new sequence, with `Math.random()` fixed at `random`. */
function delays(policy = exponentialBackoff(), random = 0, count = 12): number[] {
  vi.spyOn(Math, 'random').mockReturnValue(random)
  const sequence = policy.sequence()
  return Array.from({ length: count }, () => sequence.next())
}

describe('exponentialBackoff()', () => {
  test('starts at 1 ms, doubles, and is capped at 128 ms', () => {
    expect(delays()).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 128, 128, 128, 128])
  })

  test('adds less than n ms of random jitter to the nth delay', () => {
    // 1; 2 + 0; 4 + 1; 10 + 2; 24 + 3; 54 + 4; …
    expect(delays(exponentialBackoff(), 0.999_999)).toEqual([
      1, 2, 5, 12, 27, 58, 121, 128, 128, 128, 128, 128,
    ])
  })

  test('keeps every delay within the bounds of the jitter', () => {
    const minimums = delays()
    const maximums = delays(exponentialBackoff(), 0.999_999)
    vi.restoreAllMocks()
    for (let i = 0; i < 500; i++) {
      const sequence = exponentialBackoff().sequence()
      const drawn = minimums.map(() => sequence.next())
      drawn.forEach((ms, k) => {
        expect(ms).toBeGreaterThanOrEqual(minimums[k] ?? NaN)
        expect(ms).toBeLessThanOrEqual(maximums[k] ?? NaN)
      })
    }
  })

  test('honours `initial`, `factor` and `max`', () => {
    expect(delays(exponentialBackoff({ initial: 5, factor: 3, max: 100 }), 0, 5)).toEqual([
      5, 15, 45, 100, 100,
    ])
    expect(delays(exponentialBackoff({ initial: 10, factor: 1.5, max: 40 }), 0, 5)).toEqual([
      10, 15, 23, 35, 40,
    ])
    expect(delays(exponentialBackoff({ factor: 1, max: 1 }), 0.9, 3)).toEqual([1, 1, 1])
    expect(
      delays(exponentialBackoff({ initial: undefined, factor: undefined, max: undefined }), 0, 3),
    ).toEqual([1, 2, 4])
  })

  test('starts each sequence from the initial delay', () => {
    const policy = exponentialBackoff()
    expect(delays(policy, 0, 4)).toEqual([1, 2, 4, 8])
    expect(delays(policy, 0, 4)).toEqual([1, 2, 4, 8])
  })

  test.for([
    [{ initial: 0 }, RangeError],
    [{ initial: 129 }, RangeError],
    [{ initial: '1' }, TypeError],
    [{ factor: 0.5 }, RangeError],
    [{ factor: NaN }, TypeError],
    [{ factor: Infinity }, RangeError],
    [{ factor: '2' }, TypeError],
    [{ max: 0 }, RangeError],
    [{ max: Infinity }, RangeError],
    [{ maximum: 5 }, TypeError],
    [null, TypeError],
  ] as const)('refuses the options %o', ([options, kind]) => {
    expect(() => exponentialBackoff(options as object)).toThrow(kind)
  })
})

describe('constantBackoff()', () => {
  test('defaults to 64 ms, and rounds a given delay up', () => {
    expect(delays(constantBackoff(), 0.5, 3)).toEqual([64, 64, 64])
    expect(delays(constantBackoff(7.2), 0.5, 3)).toEqual([8, 8, 8])
  })

  test.for([0, -1, Infinity, NaN, '5', null])('refuses the delay %s', (ms) => {
    expect(() => constantBackoff(ms as number)).toThrow(/ms must be/)
  })
})

describe('BackoffPauses', () => {
  test('creates its backoff sequence only when the first delay is requested, and rounds fractional delays up', () => {
    const sequence = vi.fn(() => ({ next: () => 1.2 }))
    const backoff = new BackoffDelays({ sequence })
    expect(sequence).not.toHaveBeenCalled()
    expect([backoff.next(), backoff.next()]).toEqual([2, 2])
    expect(sequence).toHaveBeenCalledOnce()
  })

  test('rejects an invalid delay or an invalid sequence', () => {
    for (const ms of ['5', undefined, null, NaN])
      expect(() => new BackoffDelays({ sequence: () => ({ next: () => ms as number }) }).next()).toThrow(
        TypeError,
      )
    for (const ms of [0, -1, Infinity])
      expect(() => new BackoffDelays({ sequence: () => ({ next: () => ms }) }).next()).toThrow(RangeError)
    for (const sequence of [undefined, 5, {}, { next: 5 }])
      expect(() => new BackoffDelays({ sequence: () => sequence as never }).next()).toThrow(
        /must give an object/,
      )
  })
})
