/** Nested calls whose outer lease ends just as they enter it. */
import { expect, it } from 'vitest'
import { NotHeldError, WrongTypeError } from '../../../../src/errors.ts'
import { runtimeFixture, trackPromise } from '../../../support/intercepting-engine.ts'
import { interceptOnce, replyWith, requestsOf } from '../../../support/interceptors.ts'

it('a queued nested acquire rejects without sending a command when the outer lease is released', async () => {
  const { clock, engine, lock } = runtimeFixture()
  const outer = await lock().acquire()
  const sibling = await lock().acquire({ within: outer })
  const waiting = trackPromise(lock().acquire({ within: outer }))
  await clock.advance(0)
  engine.requests.length = 0
  await Promise.all([sibling.release(), outer.release()])
  await clock.advance(0)
  expect(waiting.error).toBeInstanceOf(NotHeldError)
  expect(requestsOf(engine, 'lock.acquire')).toEqual([])
  expect(await lock().isLocked()).toBe(false)
})

it("a nested call that finds unrelated data rejects with WrongTypeError, and the outer lease is 'stolen'", async () => {
  const { engine, lock } = runtimeFixture()
  const outer = await lock().acquire()
  const { signal } = outer
  interceptOnce(engine, 'lock.acquire', replyWith({ outcome: 'wrongType' }))
  await expect(lock().acquire({ within: outer })).rejects.toBeInstanceOf(WrongTypeError)
  expect(signal.reason).toMatchObject({ reason: 'stolen' })
})
