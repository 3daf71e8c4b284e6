/** `lease.confirm()` where it cannot work. The tests of each SQL store cover the rest. */
import { expect, test, vi } from 'vitest'
import { runtimeFixture } from '../../../support/intercepting-engine.js'

test('confirm() refuses a client in place of a query function', async () => {
  const lease = await runtimeFixture().lock().acquire()
  await expect(lease.confirm({ query: vi.fn<() => void>() } as never)).rejects.toThrow(
    new TypeError('confirm needs a function that runs a statement, but got an object'),
  )
})

test('confirm() runs no statement on a store without transactions, and the lease continues', async () => {
  const lease = await runtimeFixture().lock().acquire()
  const query = vi.fn<() => Promise<[]>>()
  await expect(lease.confirm(query)).rejects.toThrow('use a fenced lock and a guard')
  expect(query).not.toHaveBeenCalled()
  expect(lease.held).toBe(true)
})
