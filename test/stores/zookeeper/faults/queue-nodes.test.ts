/** Queue nodes that are orphaned, left behind or confused with unrelated nodes. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { UnavailableError, WaitTimeoutError } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { openScene, SHORT, strand, type Scene } from './fixture.js'

let scene: Scene
beforeAll(async () => {
  // By default the server removes empty containers only once a minute.
  scene = await openScene({ properties: { 'znode.container.checkIntervalMs': 300 } })
})
afterAll(() => scene[Symbol.asyncDispose]())

test('fault 139: an acquire whose create reply is lost finds its node and creates no second one', async () => {
  const { holdfast, cable } = await scene.cabled()
  await holdfast.lock('139').using(() => undefined)
  const answer = cable.holdReply(/139\/_c_/)
  const acquiring = holdfast.lock('139').acquire()
  await answer.reached
  await scene.untilPlaces('139', 1)
  const places = await scene.places('139')
  cable.cutClients()
  const lease = await acquiring
  expect([lease.held, await scene.places('139')]).toEqual([true, places])
  await lease.release()
  expect(await scene.places('139')).toEqual([])
})

test('fault 140: an acquire that times out without a reply leaves no queue node', async () => {
  const { holdfast, cable } = await scene.cabled({ commandTimeout: 500 })
  await holdfast.lock('140').using(() => undefined)
  const answer = cable.holdReply(/140\/_c_/)
  const attempt = holdfast.lock('140').tryAcquire()
  await answer.reached
  await expect(attempt).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  answer.release()
  await scene.untilPlaces('140', 0)
})

test('fault 140: a waiter that times out or is aborted leaves no queue node', async () => {
  const [holder, holdfast] = [await scene.holdfast(), await scene.holdfast()]
  const lease = await holder.lock('140 wait').acquire()
  const waiting = holdfast.lock('140 wait').acquire({ waitTime: 300 })
  await scene.untilPlaces('140%20wait', 2)
  await expect(waiting).rejects.toBeInstanceOf(WaitTimeoutError)
  await scene.untilPlaces('140%20wait', 1)
  const stop = new AbortController()
  const stopped = holdfast.lock('140 wait').acquire({ signal: stop.signal })
  await scene.untilPlaces('140%20wait', 2)
  stop.abort(new Error('enough'))
  await expect(stopped).rejects.toThrow('enough')
  await scene.untilPlaces('140%20wait', 1)
  expect(lease.held).toBe(true)
})

test('fault 141: an acquire aborted while its grant is in flight holds nothing', async () => {
  const { holdfast, cable } = await scene.cabled()
  const lease = await (await scene.holdfast()).fencedLock('141').acquire()
  const stop = new AbortController()
  const waiting = holdfast.fencedLock('141').acquire({ signal: stop.signal })
  await scene.untilPlaces('141', 2)
  const [place = ''] = (await scene.places('141')).filter((name) => !name.endsWith('0000000000'))
  const grant = cable.holdReply(new RegExp(place))
  await lease.release()
  await grant.reached
  stop.abort(new Error('enough'))
  grant.release()
  await expect(waiting).rejects.toThrow('enough')
  await scene.untilPlaces('141', 0)
  expect(holdfast.stats().held).toBe(0)
})

test('fault 142: a release lost with its connection is retried after the reconnect', async () => {
  const { holdfast, cable } = await scene.cabled()
  const lease = await holdfast.lock('142').acquire()
  const [place = ''] = await scene.places('142')
  const lost = cable.holdRequest(new RegExp(place))
  const releasing = lease.release()
  await lost.reached
  cable.cutClients()
  expect(await releasing).toBe('released')
  expect(await scene.places('142')).toEqual([])
})

test("fault 143: releasing a stolen lock does not delete the next owner's node", async () => {
  const [holdfast, next] = [await scene.holdfast(), await scene.holdfast()]
  const lease = await holdfast.lock('143').acquire()
  const [place = ''] = await scene.places('143')
  await scene.other.delete(`/143/${place}`)
  const later = await next.lock('143').acquire()
  expect(await lease.release()).toBe('stolen')
  expect(await scene.places('143')).toHaveLength(1)
  expect(await later.release()).toBe('released')
})

test('fault 145: a name with a slash does not join the queue of another lock', async () => {
  const [holdfast, next] = [await scene.holdfast(), await scene.holdfast()]
  const inner = await holdfast.lock('145/lock-0000000000').acquire()
  const outer = await next.lock('145').tryAcquire()
  expect([inner.held, outer?.held]).toEqual([true, true])
  expect(await scene.places('145')).toHaveLength(1)
})

test('fault 145: unrelated nodes under a lock cause HOLDFAST_WRONG_TYPE and are left in place', async () => {
  const holdfast = await scene.holdfast()
  await scene.other.create('/145-foreign', Buffer.alloc(0), 'container')
  await scene.other.create('/145-foreign/theirs-latch-0000000000', Buffer.alloc(0), 'ephemeral')
  await expect(holdfast.lock('145-foreign').acquire()).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE' })
  await eventually(
    async () => (await scene.places('145-foreign')).length === 1,
    'only the unrelated node remains',
  )
  expect(await scene.places('145-foreign')).toEqual(['theirs-latch-0000000000'])
})

test('fault 147: the parent node of an unused lock is removed', async () => {
  const holdfast = await scene.holdfast()
  await holdfast.lock('147').using(() => undefined)
  await holdfast.permitSemaphore('147 permits', { permits: 1 }).delete()
  const isThere = async () => (await scene.other.children('/')).names.includes('147')
  await eventually(async () => !(await isThere()), 'the server removes the parent node')
})

test('fault 148: reading or force-releasing an unused name creates no node', async () => {
  const holdfast = await scene.holdfast()
  await holdfast.lock('148').isLocked()
  await holdfast.readWriteLock('148').read.isLocked()
  await holdfast.countDownLatch('148').getCount()
  await holdfast
    .permitSemaphore('148')
    .available()
    .catch(() => undefined)
  await holdfast.lock('148').forceRelease()
  expect((await scene.other.children('/')).names).not.toContain('148')
})

test('fault 149: calls reject with UnavailableError while no server is reachable', async () => {
  const { holdfast, cable } = await scene.cabled({ ...SHORT, commandTimeout: 500, unavailableAfter: 1_000 })
  await holdfast.lock('149').using(() => undefined)
  await strand(cable)
  const lock = holdfast.lock('149')
  await expect(lock.acquire()).rejects.toBeInstanceOf(UnavailableError)
  await expect(lock.acquire({ waitTime: 100 })).rejects.toBeInstanceOf(UnavailableError)
  await expect(lock.isLocked()).rejects.toBeInstanceOf(UnavailableError)
  await expect(holdfast.locks().next()).rejects.toBeInstanceOf(UnavailableError)
})
