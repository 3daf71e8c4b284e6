/** What happens to holders and waiters when their ZooKeeper connection or session is lost. */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { openFixture, SHORT_SESSION, makeUnreachable, type ZookeeperFixture } from './fixture.ts'

let fixture: ZookeeperFixture
beforeAll(async () => {
  fixture = await openFixture()
})
afterAll(() => fixture[Symbol.asyncDispose]())

test.concurrent('fault 124: a holder with a dead connection loses its lease before the next owner acquires', async () => {
  const { holdfast, cable } = await fixture.proxied(SHORT_SESSION)
  const lease = await holdfast.lock('124').acquire()
  const reasons: string[] = []
  lease.signal.addEventListener('abort', () =>
    reasons.push((lease.signal.reason as { reason: string }).reason),
  )
  const waiting = (await fixture.holdfast()).lock('124').acquire()
  await fixture.untilNodes('124', 2)
  cable.sever()
  const next = await waiting
  expect([reasons, lease.held, next.held]).toEqual([['expired'], false, true])
})

test.concurrent('a server whose writes take longer than the first reply timeout still grants a lock', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 20_000 })
  // The first timeout of 500 ms is checked every 200 ms. Only a write names a queue node of this lock.
  const delayNextWrite = async (): Promise<void> => {
    const write = cable.holdRequest(/slow\/_c_/)
    await write.reached
    void delayNextWrite()
    await sleep(800)
    write.release()
  }
  void delayNextWrite()
  await holdfast.fencedLock('slow').acquire({ waitTime: 20_000 })
  expect(await fixture.nodes('slow')).toHaveLength(1)
})

test.concurrent('fault 127: a holder that cannot reach any server is notified when its lease expires', async () => {
  const { holdfast, cable } = await fixture.proxied(SHORT_SESSION)
  const { signal } = await holdfast.lock('127').acquire()
  await makeUnreachable(cable)
  await eventually(() => signal.aborted, 'the holder is notified')
  expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired' })
})

test.concurrent('fault 128: a holder keeps its lock across a reconnect and can extend the lease', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const lease = await holdfast.lock('128').acquire()
  cable.cutClients()
  await lease.extend(40_000)
  expect(await (await fixture.holdfast()).lock('128').tryAcquire()).toBeNull()
  expect(await lease.release()).toBe('released')
})

test.concurrent('fault 131: calls made while no server is reachable complete in the new session', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 60_000 })
  await holdfast.lock('131').acquire()
  await makeUnreachable(cable)
  await eventually(() => cable.openConnections === 0, 'the connection is closed')
  const answers = [
    holdfast.lock('131').isLocked(),
    holdfast.lock('131 next').tryAcquire(),
    holdfast.countDownLatch('131 latch').getCount(),
    holdfast.permitSemaphore('131 permits', { permits: 2 }).tryAcquire(),
  ]
  await fixture.untilNodes('131', 0)
  cable.retarget(fixture.server.port)
  expect(await Promise.all(answers)).toMatchObject([false, { held: true }, 0, { held: true }])
})

test.concurrent('fault 132: an acquire does not reuse a queue node from an expired session', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 60_000 })
  await holdfast.lock('132').using(() => undefined)
  const answer = cable.holdReply(/132\/_c_/)
  const waiting = holdfast.lock('132').acquire()
  await answer.reached
  await fixture.untilNodes('132', 1)
  await makeUnreachable(cable)
  const next = await (await fixture.holdfast()).lock('132').acquire()
  cable.retarget(fixture.server.port)
  await fixture.untilNodes('132', 2)
  await next.release()
  const lease = await waiting
  expect(lease.held).toBe(true)
  expect(await lease.release()).toBe('released')
})

test.concurrent('fault 133: a waiter whose session expired loses its queue position to a later waiter', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 60_000 })
  const [holder, next] = [await fixture.holdfast(), await fixture.holdfast()]
  const first = await holder.lock('133').acquire()
  let entered = false
  const waiting = holdfast.lock('133').acquire()
  void waiting.then(() => (entered = true))
  await fixture.untilNodes('133', 2)
  await makeUnreachable(cable)
  await fixture.untilNodes('133', 1)
  const second = next.lock('133').acquire()
  await fixture.untilNodes('133', 2)
  await first.release()
  const lease = await second
  cable.retarget(fixture.server.port)
  await fixture.untilNodes('133', 2)
  expect([lease.held, entered]).toEqual([true, false])
  await lease.release()
  expect((await waiting).held).toBe(true)
})

test.concurrent('fault 134: renewal continues after two lost replies', async () => {
  const { holdfast, cable } = await fixture.proxied(SHORT_SESSION)
  const { held: before, signal } = await holdfast.lock('134').acquire()
  const node = (await fixture.nodes('134'))[0] ?? ''
  for (let failures = 0; failures < 2; failures++) {
    await cable.holdReply(new RegExp(node)).reached
    cable.cutClients()
  }
  // After four more renewals, the validity of the original grant has long ended.
  for (let renewals = 0; renewals < 4; renewals++) {
    const renewal = cable.holdRequest(new RegExp(node))
    await renewal.reached
    renewal.release()
  }
  expect([before, signal.aborted, await fixture.nodes('134')]).toEqual([true, false, [node]])
})

test.concurrent('fault 138: a hung callback loses its lock after leaseTime although the session stays alive', async () => {
  const holdfast = await fixture.holdfast()
  let end = (): void => undefined
  const hanging = holdfast
    .lock('138')
    .using({ leaseTime: 500 }, () => new Promise<void>((resolve) => (end = resolve)))
  const lost = expect(hanging).rejects.toMatchObject({ code: 'HOLDFAST_LEASE_LOST' })
  await fixture.untilNodes('138', 1)
  expect((await (await fixture.holdfast()).lock('138').acquire()).held).toBe(true)
  end()
  await lost
})

test.concurrent('fault 138: close() ends the session and removes its ephemeral nodes', async () => {
  const holdfast = await fixture.holdfast({ lockWatchdogTimeout: 60_000 })
  const latch = holdfast.countDownLatch('138 latch')
  await latch.trySetCount(1)
  await latch.countDown()
  expect(await fixture.nodes('138%20latch')).toEqual(['latch'])
  await holdfast.close()
  expect(await fixture.nodes('138%20latch')).toEqual([])
})
