/** Multi-lock calls that wait behind another call of the same process. */
import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.js'
import { lockInOtherProcess, runtimeFixture, trackPromise } from '../../../../support/intercepting-engine.js'

it('an aborted multi-lock call rejects with the abort reason, and the next queued call still acquires the locks', async () => {
  const fixture = runtimeFixture()
  const { clock, lock, runtime } = fixture
  const multi = new MultiLockImpl(runtime, [lock('x'), lock('y')])
  const other = await lockInOtherProcess(fixture).acquire()
  const controller = new AbortController()
  const order: string[] = []
  const first = multi.using(() => order.push('first'))
  const aborted = trackPromise(multi.using({ signal: controller.signal }, () => order.push('aborted')))
  const last = multi.using(() => order.push('last'))
  await clock.advance(0)
  controller.abort(new Error('cancelled'))
  await clock.advance(0)
  expect(aborted.error).toBe(controller.signal.reason)
  await other.release()
  await clock.advance(1_000)
  await Promise.all([first, last])
  expect(order).toEqual(['first', 'last'])
})
