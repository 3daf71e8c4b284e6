import { inspect } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { PermitSemaphore } from '../../src/index.ts'
import type { SemaphoreFactory } from './permits.suite.ts'
import type { Harness } from './harness.ts'

type InvalidValue = readonly [value: unknown, error: 'TypeError' | 'RangeError']

const NOT_INTEGERS: readonly InvalidValue[] = [
  [NaN, 'TypeError'],
  ['1', 'TypeError'],
  [null, 'TypeError'],
  [1n, 'TypeError'],
  [1.5, 'RangeError'],
  [2 ** 53, 'RangeError'],
  [Infinity, 'RangeError'],
]
const NOT_POSITIVE: readonly InvalidValue[] = [...NOT_INTEGERS, [0, 'RangeError'], [-1, 'RangeError']]

const INVALID_IDS: readonly InvalidValue[] = [
  [null, 'TypeError'],
  [undefined, 'TypeError'],
  [7, 'TypeError'],
  ['', 'RangeError'],
  ['ab', 'RangeError'],
  ['g'.repeat(32), 'RangeError'],
  ['a'.repeat(33), 'RangeError'],
  [`${'a'.repeat(32)}\n`, 'RangeError'],
]
const ID = 'a'.repeat(32)
// oxlint-disable-next-line no-sparse-arrays
const SPARSE_ARRAY: unknown = [, ,]
const INVALID_ID_LISTS: readonly InvalidValue[] = [
  [null, 'TypeError'],
  [SPARSE_ARRAY, 'TypeError'],
  [undefined, 'TypeError'],
  [ID, 'TypeError'],
  [[], 'RangeError'],
  [[ID, ID], 'RangeError'],
  [[ID, ID.toUpperCase()], 'RangeError'],
  [[ID, 'x'], 'RangeError'],
  [[7], 'TypeError'],
  [Array.from({ length: 1_001 }, (_, i) => i.toString(16).padStart(32, '0')), 'RangeError'],
]
const INVALID_OPTIONS: readonly InvalidValue[] = [
  [null, 'TypeError'],
  [{ leaseTime: null }, 'TypeError'],
  [{ signal: null }, 'TypeError'],
  [{ within: {} }, 'TypeError'],
  [{ minHold: 5 }, 'TypeError'],
  [{ leasetime: 5 }, 'TypeError'],
  [{ leaseTime: 0 }, 'RangeError'],
  [{ waitTime: -1 }, 'RangeError'],
  [[], 'TypeError'],
]

type Call = (semaphore: PermitSemaphore, value: never) => Promise<unknown>

const CALLS: readonly (readonly [what: string, call: Call, bad: readonly InvalidValue[]])[] = [
  ['acquire', (s, value) => s.acquire(value), [...NOT_POSITIVE, [1_001, 'RangeError'], ...INVALID_OPTIONS]],
  ['tryAcquire', (s, value) => s.tryAcquire(value), [...NOT_POSITIVE, [1_001, 'RangeError']]],
  ['acquire with options', (s, value) => s.acquire(1, value), INVALID_OPTIONS],
  ['using', (s, value) => s.using(value, () => 1), [...NOT_POSITIVE, ...INVALID_OPTIONS]],
  ['tryUsing', (s, value) => s.tryUsing(1, value, () => 1), INVALID_OPTIONS],
  [
    'using without a callback',
    (s, value) => s.using(value),
    [
      [1, 'TypeError'],
      [undefined, 'TypeError'],
    ],
  ],
  ['release', (s, value) => s.release(value), INVALID_IDS],
  ['remainingTime', (s, value) => s.remainingTime(value), INVALID_IDS],
  ['updateLeaseTime', (s, value) => s.updateLeaseTime(value, 5), INVALID_IDS],
  [
    'updateLeaseTime (duration)',
    (s, value) => s.updateLeaseTime(ID, value),
    [
      [undefined, 'TypeError'],
      [null, 'TypeError'],
      ['5', 'TypeError'],
      [0, 'RangeError'],
      [-1, 'RangeError'],
      [Infinity, 'RangeError'],
    ],
  ],
  ['releaseAll', (s, value) => s.releaseAll(value), INVALID_ID_LISTS],
  ['tryRelease', (s, value) => s.tryRelease(value), INVALID_ID_LISTS],
  ['trySet', (s, value) => s.trySet(value), [...NOT_INTEGERS, [undefined, 'TypeError'], [-1, 'RangeError']]],
  ['set', (s, value) => s.set(value), [...NOT_INTEGERS, [undefined, 'TypeError'], [-1, 'RangeError']]],
  ['add', (s, value) => s.add(value), [...NOT_INTEGERS, [undefined, 'TypeError'], [0, 'RangeError']]],
]

/** Tests that the permit semaphore rejects invalid arguments and keys that hold unrelated data. */
export function permitValidation(harness: Harness, semaphore: SemaphoreFactory): void {
  describe('validation', () => {
    test.for(CALLS)('%s rejects invalid arguments before any I/O', async ([, call, bad]) => {
      const mine = await semaphore(harness.uniqueName(), { permits: 3 })
      const before = await harness.env.operationCount()
      for (const [value, name] of bad)
        await expect(call(mine, value as never), inspect(value)).rejects.toMatchObject({ name })
      expect(await harness.env.operationCount()).toBe(before)
    })

    test('permitSemaphore() throws on an invalid name or options', async () => {
      const holdfast = await harness.env.holdfast()
      for (const [value, name] of NOT_POSITIVE)
        expect(() => holdfast.permitSemaphore('x', { permits: value as never })).toThrow(
          expect.objectContaining({ name }) as Error,
        )
      expect(() => holdfast.permitSemaphore('')).toThrow(RangeError)
      expect(() => holdfast.permitSemaphore('x', { permit: 3 } as never)).toThrow(TypeError)
      expect(() => holdfast.permitSemaphore('x', 3 as never)).toThrow(TypeError)
    })
  })

  test('permit semaphore methods reject with WrongTypeError if the key holds unrelated data, and leave the key unchanged', async () => {
    const mine = await semaphore(harness.uniqueName(), { permits: 3 })
    await harness.env.writeUnrelatedData(mine.name, 'list')
    const before = await harness.env.read(mine.name)
    for (const call of [
      () => mine.acquire(),
      () => mine.tryAcquire({ waitTime: 60_000 }),
      () => mine.available(),
      () => mine.total(),
      () => mine.acquired(),
      () => mine.trySet(1),
      () => mine.set(1),
      () => mine.add(1),
      () => mine.release(ID),
      () => mine.tryRelease([ID]),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE', key: mine.name })
    expect(await harness.env.read(mine.name)).toEqual(before)
  })
}
