/** ZooKeeper watches wake only the next waiter, and elections have one leader. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { WakeupEvent } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { openScene, SHORT, strand, type Scene } from './fixture.js'

let scene: Scene
beforeAll(async () => {
  scene = await openScene()
})
afterAll(() => scene[Symbol.asyncDispose]())

/** Records the causes of the wake-ups for a lock. */
function causesFor(name: string): string[] {
  const causes: string[] = []
  const note = (message: unknown): void => {
    const { lock, cause } = message as WakeupEvent
    if (lock === name) causes.push(cause)
  }
  subscribe('holdfast:wakeup', note)
  onTestFinished(() => void unsubscribe('holdfast:wakeup', note))
  return causes
}

test('fault 153: a waiter acquires without polling if its predecessor is deleted before the watch is set', async () => {
  const { holdfast, cable } = await scene.cabled()
  const lease = await (await scene.holdfast()).lock('153').acquire()
  const [place = ''] = await scene.places('153')
  const watch = cable.holdRequest(new RegExp(place))
  const causes = causesFor('153')
  const waiting = holdfast.lock('153').acquire()
  await watch.reached
  await lease.release()
  watch.release()
  expect((await waiting).held).toBe(true)
  expect(causes).not.toContain('poll')
})

test('fault 155: a waiter rejoins the queue after its session expires', async () => {
  const { holdfast, cable } = await scene.cabled({ ...SHORT, commandTimeout: 60_000 })
  const lease = await (await scene.holdfast()).lock('155').acquire()
  const waiting = holdfast.lock('155').acquire()
  await scene.untilPlaces('155', 2)
  await strand(cable)
  await scene.untilPlaces('155', 1)
  cable.retarget(scene.server.port)
  await scene.untilPlaces('155', 2)
  await lease.release()
  expect((await waiting).held).toBe(true)
})

test('fault 157: the watches of aborted waiters are not restored after a reconnect', async () => {
  const { holdfast, cable } = await scene.cabled()
  const holder = await scene.holdfast()
  const names = Array.from({ length: 20 }, (_, i) => `157-${String(i)}`)
  for (const name of names) await holder.lock(name).acquire()
  const stop = new AbortController()
  const waits = names.map((name) => holdfast.lock(name).acquire({ signal: stop.signal }))
  const watched = async () =>
    (await Promise.all(names.map((name) => scene.watchers(name)))).flatMap((all) => [...all])
  await eventually(async () => (await watched()).length === names.length, 'all nodes are watched')
  stop.abort()
  await Promise.allSettled(waits)
  for (const name of names) await scene.untilPlaces(name, 1)
  cable.cutClients()
  await holdfast.lock('157').using(() => undefined)
  expect(await watched()).toEqual([])
})

test('fault 158: each queue node is watched by one waiter, and waiters are served in order', async () => {
  const crowd = await Promise.all(Array.from({ length: 8 }, () => scene.holdfast()))
  const [first, ...rest] = crowd
  const lease = await first?.lock('158').acquire()
  const served: number[] = []
  const waiting: Promise<unknown>[] = []
  for (const [i, holdfast] of rest.entries()) {
    waiting.push(holdfast.lock('158').using(() => void served.push(i)))
    await scene.untilPlaces('158', i + 2)
  }
  await eventually(
    async () => (await scene.watchers('158')).size === rest.length,
    'all waiters have set their watches',
  )
  expect([...(await scene.watchers('158')).values()]).toEqual(rest.map(() => 1))
  await lease?.release()
  await Promise.all(waiting)
  expect(served).toEqual(rest.map((_, i) => i))
})

test('fault 159: when a waiter in the middle leaves, the next one keeps waiting for the holder', async () => {
  const [holder, middle, last] = [await scene.holdfast(), await scene.holdfast(), await scene.holdfast()]
  const lease = await holder.lock('159').acquire()
  const [place = ''] = await scene.places('159')
  const stop = new AbortController()
  const leaving = middle.lock('159').acquire({ signal: stop.signal })
  await scene.untilPlaces('159', 2)
  let entered = false
  const waiting = last.lock('159').acquire()
  void waiting.then(() => (entered = true))
  await eventually(
    async () => (await scene.watchers('159')).size === 2,
    'both waiters have set their watches',
  )
  stop.abort()
  await expect(leaving).rejects.toThrow()
  // The client cannot remove the middle waiter's watch from the server, so the holder's node has two.
  const watchesHolder = async () => (await scene.watchers('159')).get(`/holdfast/159/${place}`) === 2
  await eventually(watchesHolder, 'the last waiter watches the holder')
  expect([lease.held, entered]).toEqual([true, false])
  await lease.release()
  expect((await waiting).held).toBe(true)
})

test('fault 160: a partitioned leader is replaced, and leads again only after its successor resigns', async () => {
  const { holdfast, cable } = await scene.cabled({ ...SHORT, commandTimeout: 60_000 })
  const next = await scene.holdfast()
  const first = await holdfast.leader('160').campaign()
  const campaign = next.leader('160').campaign()
  await scene.untilPlaces('160', 2)
  await strand(cable)
  const second = await campaign
  expect([first.held, second.held]).toEqual([false, true])
  cable.retarget(scene.server.port)
  const again = holdfast.leader('160').campaign()
  await scene.untilPlaces('160', 2)
  expect((await holdfast.leader('160').current())?.token).toBe(second.token)
  await second.resign()
  const third = await again
  expect([second.held, third.held, third.token > second.token]).toEqual([false, true, true])
})
