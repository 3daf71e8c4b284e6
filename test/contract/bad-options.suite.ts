import { describe, expect, test } from 'vitest'
import type { AcquireOptions, ExclusiveLock } from '../../src/index.ts'
import type { LockHarness } from './harness.ts'

type InvalidOption = readonly [
  option: string,
  value: unknown,
  error: 'TypeError' | 'RangeError',
  message: string,
]

const invalidDurations = (option: string, min: 0 | 1, max: number): InvalidOption[] => [
  [option, NaN, 'TypeError', `${option} must be a number, but is NaN`],
  [option, '5', 'TypeError', `${option} must be a number, but is the string "5"`],
  [option, null, 'TypeError', `${option} must be a number, but is null`],
  [option, 5n, 'TypeError', `${option} must be a number, but is 5`],
  [option, {}, 'TypeError', `${option} must be a number, but is an object`],
  [option, -1, 'RangeError', `${option} must be from ${min} to ${max}, but is -1`],
  [option, -Infinity, 'RangeError', `${option} must be from ${min} to ${max}, but is -Infinity`],
  ...(min === 1 ? [[option, 0, 'RangeError', `${option} must be from 1 to ${max}, but is 0`] as const] : []),
  ...(max === Infinity
    ? []
    : [
        [option, Infinity, 'RangeError', `${option} must be from ${min} to ${max}, but is Infinity`] as const,
      ]),
]

const MAX_MS = Number.MAX_SAFE_INTEGER

const INVALID_ACQUIRE_OPTIONS: readonly InvalidOption[] = [
  ...invalidDurations('waitTime', 0, Infinity),
  ...invalidDurations('leaseTime', 1, MAX_MS),
  ...invalidDurations('minHold', 0, MAX_MS),
  ...invalidDurations('maxHold', 1, Infinity),
  ...invalidDurations('pollInterval', 1, MAX_MS),
  ['signal', {}, 'TypeError', 'signal must be an AbortSignal, but is an object'],
  ['signal', null, 'TypeError', 'signal must be an AbortSignal, but is null'],
  ['leasetime', 5, 'TypeError', `Unknown key 'leasetime' in acquire options; known are waitTime, leaseTime`],
  ['ttl', 5, 'TypeError', `Unknown key 'ttl' in acquire options`],
]

const INVALID_HOLDFAST_OPTIONS: readonly InvalidOption[] = [
  ...invalidDurations('commandTimeout', 1, MAX_MS),
  ...invalidDurations('fairLockWaitTimeout', 1, MAX_MS),
  ...invalidDurations('unavailableAfter', 0, Infinity),
  ...invalidDurations('maxHold', 1, Infinity),
  ['lockWatchdogTimeout', 30, 'RangeError', `lockWatchdogTimeout must be from 100 to ${MAX_MS}, but is 30`],
  ['lockWatchdogTimeout', Infinity, 'RangeError', 'but is Infinity'],
  ['clockDrift', 0.6, 'RangeError', 'clockDrift must be from 0 to 0.5, but is 0.6'],
  ['clockDrift', '1%', 'TypeError', 'clockDrift must be a number, but is the string "1%"'],
  [
    'fencingTokens',
    'time',
    'TypeError',
    `fencingTokens must be 'counter' or 'clock', but is the string "time"`,
  ],
  ['keyPrefix', 7, 'TypeError', 'keyPrefix must be a valid string, but is 7'],
  ['keyPrefix', '\udc00', 'TypeError', 'keyPrefix must be a valid string'],
  ['nameMapper', 'x', 'TypeError', 'nameMapper must be a function, but is the string "x"'],
  ['subscriber', true, 'TypeError', `subscriber must be 'auto', 'off' or a client, but is true`],
  ['defaults', { waitTime: -1 }, 'RangeError', 'defaults.waitTime must be from 0 to Infinity, but is -1'],
  ['defaults', { leaseTime: 0 }, 'RangeError', 'defaults.leaseTime must be from 1'],
  ['defaults', null, 'TypeError', 'defaults must be an object, but are null'],
  ['defaults', { maxHold: 5 }, 'TypeError', `Unknown key 'maxHold' in defaults`],
  ['watchdogTimeout', 5, 'TypeError', `Unknown key 'watchdogTimeout' in Holdfast options`],
]

/** Tests that invalid arguments are rejected before any I/O. */
export function badOptions({ harness, kind, newLock }: LockHarness): void {
  const expectRejections = async (
    call: (lock: ExclusiveLock, options: AcquireOptions) => Promise<unknown>,
  ): Promise<void> => {
    const mine = await newLock(harness.uniqueName())
    const before = await harness.env.operationCount()
    for (const [option, value, error, message] of INVALID_ACQUIRE_OPTIONS) {
      const rejection = call(mine, { [option]: value })
      const matcher = expect.stringContaining(message) as string
      await expect(rejection, `${option}: ${String(value)}`).rejects.toMatchObject({
        name: error,
        message: matcher,
      })
    }
    for (const options of [null, 5, 'x', []])
      await expect(call(mine, options as unknown as AcquireOptions)).rejects.toThrow(TypeError)
    expect(await harness.env.operationCount()).toBe(before)
  }

  describe('option validation', () => {
    test('acquire() rejects invalid options before any I/O', () =>
      expectRejections((mine, options) => mine.acquire(options)))
    test('tryAcquire() rejects invalid options before any I/O', () =>
      expectRejections((mine, options) => mine.tryAcquire(options)))
    test('using() rejects invalid options before any I/O', () =>
      expectRejections((mine, options) => mine.using(options, () => 0)))
    test('tryUsing() rejects invalid options before any I/O', () =>
      expectRejections((mine, options) => mine.tryUsing(options, () => 0)))

    // These do not depend on the type of lock.
    if (kind === 'lock')
      test.for(INVALID_HOLDFAST_OPTIONS)(
        'creating a Holdfast with %s = %s fails',
        async ([option, value, error, message]) => {
          const matcher = expect.stringContaining(message) as string
          const created = harness.env.holdfast({ [option]: value })
          await expect(created).rejects.toMatchObject({ name: error, message: matcher })
        },
      )
  })

  test('acquire() rejects a minHold greater than leaseTime', async () => {
    const mine = await newLock(harness.uniqueName(), { defaults: { leaseTime: 100 } })
    const message = 'minHold must not exceed leaseTime (100), but is 101'
    await expect(mine.acquire({ minHold: 101 })).rejects.toThrow(message)
    await expect(mine.acquire({ minHold: 101, leaseTime: 100 })).rejects.toThrow(RangeError)
  })

  test('using() and tryUsing() reject a callback that is not a function, before any I/O', async () => {
    const mine = await newLock(harness.uniqueName())
    const before = await harness.env.operationCount()
    const notAFunction = 'x' as unknown as () => void
    await expect(mine.using(notAFunction)).rejects.toThrow('The callback must be a function')
    await expect(mine.using({}, notAFunction)).rejects.toThrow(TypeError)
    await expect(mine.tryUsing({}, undefined as unknown as () => void)).rejects.toThrow(TypeError)
    expect(await harness.env.operationCount()).toBe(before)
  })

  test('extend() rejects invalid durations and keeps the lease', async () => {
    const lease = await (await newLock(harness.uniqueName())).acquire()
    const before = await harness.env.operationCount()
    for (const ms of [0, -1, NaN, Infinity, '5', undefined, null])
      await expect(lease.extend(ms as number)).rejects.toThrow(/ms must be/)
    expect(await harness.env.operationCount()).toBe(before)
    expect(lease.held).toBe(true)
  })

  harness.timed('acquire() accepts very large durations', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name, { maxHold: MAX_MS, unavailableAfter: Infinity })
    const long = { waitTime: MAX_MS, leaseTime: 10 ** 12, maxHold: MAX_MS, pollInterval: MAX_MS }
    const lease = await mine.acquire(long)
    expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(10 ** 12 - 60_000)
    const waiter = mine.acquire(long)
    await harness.env.advance(20)
    expect(lease.held).toBe(true)
    await lease.release()
    await harness.env.settled(waiter)
  })

  harness.slow('fractional durations are rounded up', async () => {
    const name = harness.uniqueName()
    const mine = await newLock(name)
    const lease = await mine.acquire({ leaseTime: 59_999.2 })
    expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(50_000)
    // Readers do not wait for each other.
    if (kind !== 'read')
      await expect(harness.env.settled(mine.acquire({ waitTime: 1_999.5 }))).rejects.toThrow(
        'after waiting 2000 ms',
      )
    await lease.extend(69_999.5)
    expect((await harness.env.read(name))?.ttlMs).toBeGreaterThan(60_000)
  })
}
