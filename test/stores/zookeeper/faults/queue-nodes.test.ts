/** Queue nodes that are orphaned, left behind or confused with unrelated nodes. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { UnavailableError, WaitTimeoutError } from '../../../../src/index.ts'
import { eventually } from '../../../support/eventually.ts'
import { openFixture, SHORT_SESSION, makeUnreachable, type ZookeeperFixture } from './fixture.ts'

let fixture: ZookeeperFixture
beforeAll(async () => {
  // By default the server removes empty containers only once a minute.
  fixture = await openFixture({ properties: { 'znode.container.checkIntervalMs': 300 } })
})
afterAll(() => fixture[Symbol.asyncDispose]())

test('fault 139: when the reply to creating a queue node is lost, the acquire finds that node and does not create a second one', async () => {
  const { holdfast, cable } = await fixture.proxied()
  await holdfast.lock('139').using(() => undefined)
  const answer = cable.holdReply(/139\/_c_/)
  const acquiring = holdfast.lock('139').acquire()
  await answer.reached
  await fixture.untilNodes('139', 1)
  const nodes = await fixture.nodes('139')
  cable.cutClients()
  const lease = await acquiring
  expect([lease.held, await fixture.nodes('139')]).toEqual([true, nodes])
  await lease.release()
  expect(await fixture.nodes('139')).toEqual([])
})

test('fault 140: an acquire that times out without a reply leaves no queue node', async () => {
  const { holdfast, cable } = await fixture.proxied({ commandTimeout: 500 })
  await holdfast.lock('140').using(() => undefined)
  const answer = cable.holdReply(/140\/_c_/)
  const attempt = holdfast.lock('140').tryAcquire()
  await answer.reached
  await expect(attempt).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  answer.release()
  await fixture.untilNodes('140', 0)
})

test('fault 140: a waiter that times out or is aborted leaves no queue node', async () => {
  const [holder, holdfast] = [await fixture.holdfast(), await fixture.holdfast()]
  const lease = await holder.lock('140 wait').acquire()
  const waiting = holdfast.lock('140 wait').acquire({ waitTime: 300 })
  await fixture.untilNodes('140%20wait', 2)
  await expect(waiting).rejects.toBeInstanceOf(WaitTimeoutError)
  await fixture.untilNodes('140%20wait', 1)
  const stop = new AbortController()
  const stopped = holdfast.lock('140 wait').acquire({ signal: stop.signal })
  await fixture.untilNodes('140%20wait', 2)
  stop.abort(new Error('enough'))
  await expect(stopped).rejects.toThrow('enough')
  await fixture.untilNodes('140%20wait', 1)
  expect(lease.held).toBe(true)
})

test('fault 141: an acquire aborted while its grant is in flight holds nothing', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const lease = await (await fixture.holdfast()).fencedLock('141').acquire()
  const stop = new AbortController()
  const waiting = holdfast.fencedLock('141').acquire({ signal: stop.signal })
  await fixture.untilNodes('141', 2)
  const [node = ''] = (await fixture.nodes('141')).filter((name) => !name.endsWith('0000000000'))
  const grant = cable.holdReply(new RegExp(node))
  await lease.release()
  await grant.reached
  stop.abort(new Error('enough'))
  grant.release()
  await expect(waiting).rejects.toThrow('enough')
  await fixture.untilNodes('141', 0)
  expect(holdfast.stats().held).toBe(0)
})

test('fault 142: a release lost with its connection is retried after the reconnect', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const lease = await holdfast.lock('142').acquire()
  const [node = ''] = await fixture.nodes('142')
  const lost = cable.holdRequest(new RegExp(node))
  const releasing = lease.release()
  await lost.reached
  cable.cutClients()
  expect(await releasing).toBe('released')
  expect(await fixture.nodes('142')).toEqual([])
})

test("fault 143: releasing a stolen lock does not delete the next owner's node", async () => {
  const [holdfast, next] = [await fixture.holdfast(), await fixture.holdfast()]
  const lease = await holdfast.lock('143').acquire()
  const [node = ''] = await fixture.nodes('143')
  await fixture.other.delete(`/143/${node}`)
  const later = await next.lock('143').acquire()
  expect(await lease.release()).toBe('stolen')
  expect(await fixture.nodes('143')).toHaveLength(1)
  expect(await later.release()).toBe('released')
})

test('fault 145: a lock whose name contains a slash does not join the queue of another lock', async () => {
  const [holdfast, next] = [await fixture.holdfast(), await fixture.holdfast()]
  const inner = await holdfast.lock('145/lock-0000000000').acquire()
  const outer = await next.lock('145').tryAcquire()
  expect([inner.held, outer?.held]).toEqual([true, true])
  expect(await fixture.nodes('145')).toHaveLength(1)
})

test('fault 145: unrelated nodes under a lock cause HOLDFAST_WRONG_TYPE and are left in place', async () => {
  const holdfast = await fixture.holdfast()
  await fixture.other.create('/145-foreign', Buffer.alloc(0), 'container')
  await fixture.other.create('/145-foreign/theirs-latch-0000000000', Buffer.alloc(0), 'ephemeral')
  await expect(holdfast.lock('145-foreign').acquire()).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE' })
  await eventually(
    async () => (await fixture.nodes('145-foreign')).length === 1,
    'only the unrelated node remains',
  )
  expect(await fixture.nodes('145-foreign')).toEqual(['theirs-latch-0000000000'])
})

test('fault 147: the parent node of an unused lock is removed', async () => {
  const holdfast = await fixture.holdfast()
  await holdfast.lock('147').using(() => undefined)
  await holdfast.permitSemaphore('147 permits', { permits: 1 }).delete()
  const isThere = async () => (await fixture.other.children('/')).names.includes('147')
  await eventually(async () => !(await isThere()), 'the server removes the parent node')
})

test('fault 148: reading or force-releasing an unused name creates no node', async () => {
  const holdfast = await fixture.holdfast()
  await holdfast.lock('148').isLocked()
  await holdfast.readWriteLock('148').read.isLocked()
  await holdfast.countDownLatch('148').getCount()
  await holdfast
    .permitSemaphore('148')
    .available()
    .catch(() => undefined)
  await holdfast.lock('148').forceRelease()
  expect((await fixture.other.children('/')).names).not.toContain('148')
})

test('fault 149: calls reject with UnavailableError while no server is reachable', async () => {
  const { holdfast, cable } = await fixture.proxied({
    ...SHORT_SESSION,
    commandTimeout: 500,
    unavailableAfter: 1_000,
  })
  await holdfast.lock('149').using(() => undefined)
  await makeUnreachable(cable)
  const lock = holdfast.lock('149')
  await expect(lock.acquire()).rejects.toBeInstanceOf(UnavailableError)
  await expect(lock.acquire({ waitTime: 100 })).rejects.toBeInstanceOf(UnavailableError)
  await expect(lock.isLocked()).rejects.toBeInstanceOf(UnavailableError)
  await expect(holdfast.locks().next()).rejects.toBeInstanceOf(UnavailableError)
})
