import { buildSync } from 'esbuild'
import { fileURLToPath } from 'node:url'
import { expect, expectTypeOf, test } from 'vitest'
import {
  ClosedError,
  HoldfastError,
  isHoldfastError,
  LeaseLostError,
  WaitTimeoutError,
  type AnyHoldfastError,
  type HoldfastErrorCode,
  type LossReason,
} from '../../src/index.ts'

test('isHoldfastError() narrows an error to the class with the given code', () => {
  const error: unknown = new WaitTimeoutError('job', 100, {
    problem: "Lock 'job' is still held",
    holder: { holder: 'a:1', ttlMs: 5 },
  })
  expect(isHoldfastError(error, 'HOLDFAST_CLOSED')).toBe(false)
  // @ts-expect-error There is no such code.
  expect(isHoldfastError(error, 'HOLDFAST_TIMEOUT')).toBe(false)
  if (!isHoldfastError(error, 'HOLDFAST_WAIT_TIMEOUT')) throw error
  expectTypeOf(error).toEqualTypeOf<WaitTimeoutError>()
  expect(error.holder).toBe('a:1')
})

test('isHoldfastError() without a code narrows to a union of all error classes', () => {
  expectTypeOf<AnyHoldfastError['code']>().toEqualTypeOf<HoldfastErrorCode>()
  const error: unknown = new LeaseLostError('job', 'stolen')
  if (!isHoldfastError(error) || error.code !== 'HOLDFAST_LEASE_LOST') throw error
  expectTypeOf(error.reason).toEqualTypeOf<LossReason>()
  expect(isHoldfastError(new ClosedError())).toBe(true)
})

test.each<[string, unknown]>([
  ['null', null],
  ['a code', 'HOLDFAST_CLOSED'],
  ['another error', Object.assign(new Error('no'), { code: 'ECONNRESET', lock: 'job' })],
  ['a process warning', Object.assign(new Error('lost'), { code: 'HOLDFAST_LEASE_LOST' })],
  ['parsed JSON', JSON.parse(JSON.stringify(new ClosedError('job')))],
])('isHoldfastError() returns false for %s', (_, value) => {
  expect(isHoldfastError(value)).toBe(false)
})

test('isHoldfastError() recognises an error from a second copy of the package', async () => {
  const entryPoints = [fileURLToPath(new URL('../../src/errors.ts', import.meta.url))]
  const built = buildSync({ entryPoints, bundle: true, platform: 'node', format: 'esm', write: false })
  const url = `data:text/javascript,${encodeURIComponent(built.outputFiles[0]?.text ?? '')}`
  const copy = (await import(url)) as { ClosedError: typeof ClosedError }
  const error = new copy.ClosedError()
  expect(error).not.toBeInstanceOf(HoldfastError)
  expect(isHoldfastError(error, 'HOLDFAST_CLOSED')).toBe(true)
})

test('the error types can be implemented by an object that has no toJSON()', () => {
  expectTypeOf<AnyHoldfastError>().not.toHaveProperty('toJSON')
})
