/** ZooKeeper watches wake only the next waiter, and elections have one leader. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { Holdfast, WakeupEvent } from '../../../../src/index.ts'
import { eventually } from '../../../support/eventually.ts'
import { openFixture, SHORT_SESSION, makeUnreachable, type ZookeeperFixture } from './fixture.ts'

let fixture: ZookeeperFixture
beforeAll(async () => {
  fixture = await openFixture()
})
afterAll(() => fixture[Symbol.asyncDispose]())

/** Records the causes of the wake-ups for a lock. */
function causesFor(name: string): string[] {
  const causes: string[] = []
  const listener = (message: unknown): void => {
    const { lock, cause } = message as WakeupEvent
    if (lock === name) causes.push(cause)
  }
  subscribe('holdfast:wakeup', listener)
  onTestFinished(() => void unsubscribe('holdfast:wakeup', listener))
  return causes
}

test('fault 153: a waiter acquires without polling if its predecessor is deleted before the watch is set', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const lease = await (await fixture.holdfast()).lock('153').acquire()
  const [node = ''] = await fixture.nodes('153')
  const watch = cable.holdRequest(new RegExp(node))
  const causes = causesFor('153')
  const waiting = holdfast.lock('153').acquire()
  await watch.reached
  await lease.release()
  watch.release()
  expect((await waiting).held).toBe(true)
  expect(causes).not.toContain('poll')
})

test.each([
  ['lock', (holdfast: Holdfast) => holdfast.lock('successor lock')],
  ['write lock', (holdfast: Holdfast) => holdfast.readWriteLock('successor write').write],
])(
  'when the first local waiter for a %s gives up, the next one joins the queue at once',
  async (_, lockOf) => {
    const lease = await lockOf(await fixture.holdfast()).acquire()
    const lock = lockOf(await fixture.holdfast())
    const causes = causesFor(lease.lock)
    const stop = new AbortController()
    const first = lock.acquire({ signal: stop.signal }).catch(() => 'aborted')
    const second = lock.acquire()
    await eventually(() => causes.includes('resync'), 'the first waiter has subscribed')
    // The reply to this request follows the reply to the waiter's last attempt.
    await lock.tryAcquire()
    stop.abort()
    expect(await first).toBe('aborted')
    await lease.release()
    expect((await second).held).toBe(true)
    expect(causes.filter((cause) => cause === 'poll' || cause === 'expiry')).toEqual([])
  },
)

test('fault 155: a waiter rejoins the queue after its session expires', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 60_000 })
  const lease = await (await fixture.holdfast()).lock('155').acquire()
  const waiting = holdfast.lock('155').acquire()
  await fixture.untilNodes('155', 2)
  await makeUnreachable(cable)
  await fixture.untilNodes('155', 1)
  cable.retarget(fixture.server.port)
  await fixture.untilNodes('155', 2)
  await lease.release()
  expect((await waiting).held).toBe(true)
})

test('fault 157: the watches of aborted waiters are not restored after a reconnect', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const holder = await fixture.holdfast()
  const names = Array.from({ length: 20 }, (_, i) => `157-${String(i)}`)
  for (const name of names) await holder.lock(name).acquire()
  const stop = new AbortController()
  const waits = names.map((name) => holdfast.lock(name).acquire({ signal: stop.signal }))
  const watched = async () =>
    (await Promise.all(names.map((name) => fixture.watchers(name)))).flatMap((all) => [...all])
  await eventually(async () => (await watched()).length === names.length, 'all nodes are watched')
  stop.abort()
  await Promise.allSettled(waits)
  for (const name of names) await fixture.untilNodes(name, 1)
  cable.cutClients()
  await holdfast.lock('157').using(() => undefined)
  expect(await watched()).toEqual([])
})

test('fault 158: each queue node is watched by one waiter, and waiters are served in order', async () => {
  const instances = await Promise.all(Array.from({ length: 8 }, () => fixture.holdfast()))
  const [first, ...rest] = instances
  const lease = await first?.lock('158').acquire()
  const served: number[] = []
  const waiting: Promise<unknown>[] = []
  for (const [i, holdfast] of rest.entries()) {
    waiting.push(holdfast.lock('158').using(() => void served.push(i)))
    await fixture.untilNodes('158', i + 2)
  }
  await eventually(
    async () => (await fixture.watchers('158')).size === rest.length,
    'all waiters have set their watches',
  )
  expect([...(await fixture.watchers('158')).values()]).toEqual(rest.map(() => 1))
  await lease?.release()
  await Promise.all(waiting)
  expect(served).toEqual(rest.map((_, i) => i))
})

test('fault 159: when a waiter in the middle leaves, the next one keeps waiting for the holder', async () => {
  const [holder, middle, last] = [
    await fixture.holdfast(),
    await fixture.holdfast(),
    await fixture.holdfast(),
  ]
  const lease = await holder.lock('159').acquire()
  const [node = ''] = await fixture.nodes('159')
  const stop = new AbortController()
  const leaving = middle.lock('159').acquire({ signal: stop.signal })
  await fixture.untilNodes('159', 2)
  let entered = false
  const waiting = last.lock('159').acquire()
  void waiting.then(() => (entered = true))
  await eventually(
    async () => (await fixture.watchers('159')).size === 2,
    'both waiters have set their watches',
  )
  stop.abort()
  await expect(leaving).rejects.toMatchObject({ name: 'AbortError' })
  // The client cannot remove the middle waiter's watch from the server, so the holder's node has two.
  const watchesHolder = async () => (await fixture.watchers('159')).get(`/holdfast/159/${node}`) === 2
  await eventually(watchesHolder, 'the last waiter watches the holder')
  expect([lease.held, entered]).toEqual([true, false])
  await lease.release()
  expect((await waiting).held).toBe(true)
})

test('fault 160: a partitioned leader is replaced, and leads again only after its successor resigns', async () => {
  const { holdfast, cable } = await fixture.proxied({ ...SHORT_SESSION, commandTimeout: 60_000 })
  const next = await fixture.holdfast()
  const first = await holdfast.leader('160').campaign()
  const campaign = next.leader('160').campaign()
  await fixture.untilNodes('160', 2)
  await makeUnreachable(cable)
  const second = await campaign
  expect([first.held, second.held]).toEqual([false, true])
  cable.retarget(fixture.server.port)
  const again = holdfast.leader('160').campaign()
  await fixture.untilNodes('160', 2)
  expect((await holdfast.leader('160').current())?.token).toBe(second.token)
  await second.resign()
  const third = await again
  expect([second.held, third.held, third.token > second.token]).toEqual([false, true, true])
})

test('observe() corrects the token of a leader that it saw before the token was issued', async () => {
  const { holdfast, cable } = await fixture.proxied()
  const leader = (await fixture.holdfast()).leader('late-token')
  const first = await leader.campaign()
  const campaign = holdfast.leader('late-token').campaign()
  await fixture.untilNodes('late-token', 2)
  const request = cable.holdRequest(/late-token/)
  await first.resign()
  const changes = leader.observe({ pollInterval: 10 })
  const early = await changes.next()
  await request.reached
  request.release()
  const { owner, token } = await campaign
  expect(early.value).toMatchObject({ owner, token: first.token })
  expect((await changes.next()).value).toMatchObject({ owner, token })
  await changes.return?.()
})

/** Requests permits through a proxy, and resolves once the callers are asleep. */
async function startWaiters(name: string, requests: readonly number[]) {
  const { holdfast, cable } = await fixture.proxied()
  const semaphore = holdfast.permitSemaphore(name, { permits: 4 })
  const causes = causesFor(name)
  const waits = requests.map((permits) => semaphore.acquire(permits))
  await eventually(() => causes.includes('resync'), 'the waiters have subscribed')
  // An attempt takes two round trips, and replies arrive in order.
  await semaphore.available()
  await semaphore.available()
  return { cable, causes, waits }
}

test.each([
  ['refused', [3]],
  ['granted', [2, 2]],
])(
  'a release wakes a waiter after an attempt that found no `leases` znode to watch and was %s',
  async (outcome, requests) => {
    // An unused semaphore has no such znode. The server also removes it whenever it finds it empty.
    const rival = (await fixture.holdfast()).permitSemaphore(`unwatched-${outcome}`)
    await rival.set(0)
    const { cable, causes, waits } = await startWaiters(rival.name, requests)
    const creation = cable.holdRequest(/leases\/_c_/)
    await rival.set(4)
    await creation.reached
    const lease = await rival.acquire(2)
    const deletion = outcome === 'refused' ? cable.holdRequest(/leases\/_c_/) : undefined
    causes.length = 0
    creation.release()
    await (deletion?.reached ?? Promise.race(waits))
    await lease.release()
    deletion?.release()
    await Promise.all(waits)
    expect(new Set(causes)).toEqual(new Set(['message']))
  },
)

test('a new total wakes a waiter that has restored a deleted total', async () => {
  const rival = (await fixture.holdfast()).permitSemaphore('restored', { permits: 4 })
  await rival.acquire(4)
  const { causes, waits } = await startWaiters('restored', [1])
  await fixture.other.delete('/restored/permits')
  await eventually(async () => (await fixture.nodes('restored')).includes('permits'), 'the total is restored')
  await rival.set(5)
  await Promise.all(waits)
  expect(causes).not.toContain('poll')
})
