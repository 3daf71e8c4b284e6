/** Multi-lock calls that wait behind another call of the same process. */
import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../../src/locks/multi-lock.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  unavailable,
} from '../../../../support/intercepting-engine.ts'
import { sleepOn } from '../../../../support/quorum-fixture.ts'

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

it('a queued multi-lock call does not give up because of an outage that affects only other locks', async () => {
  const { clock, engine, lock, runtime } = runtimeFixture({ unavailableAfter: 0 })
  engine.interceptor = async (operation, run) => {
    if (operation.op !== 'multi.acquire' && operation.op !== 'lock.acquire') return run()
    const isAffected = ('names' in operation ? operation.names : [operation.name]).includes('a')
    await sleepOn(clock, isAffected ? 10 : 100)
    return isAffected ? unavailable('not-applied') : run()
  }
  const healthy = new MultiLockImpl(runtime, [lock('x'), lock('y')])
  const calls = [healthy, healthy, new MultiLockImpl(runtime, [lock('a'), lock('b')])].map((multi) =>
    trackPromise(multi.using(() => 'done')),
  )
  await clock.advance(1_000)
  expect(calls).toMatchObject([
    { value: 'done' },
    { value: 'done' },
    { error: { code: 'HOLDFAST_UNAVAILABLE' } },
  ])
})
