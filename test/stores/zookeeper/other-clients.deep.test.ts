/** Nodes that other programs create or delete: real kazoo, go-zookeeper's names, other users and operators. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { startKazoo, type Kazoo } from '../../support/zookeeper/kazoo.ts'
import { openFixture, type ZookeeperFixture } from './faults/fixture.ts'

const NO_DATA = Buffer.alloc(0)

let fixture: ZookeeperFixture
let holdfast: Holdfast
let python: Kazoo
beforeAll(async () => {
  fixture = await openFixture()
  holdfast = await fixture.holdfast()
  python = await startKazoo(fixture.server.port)
}, 300_000)
afterAll(async () => {
  python.kill()
  await fixture[Symbol.asyncDispose]()
})

async function listed(instance: Holdfast, pattern: string): Promise<readonly string[]> {
  const names: string[] = []
  for await (const { name } of instance.locks({ pattern })) names.push(name)
  return names
}

describe.each([
  ['Lock', 'lock'],
  ['WriteLock', 'fencedLock'],
  ['ReadLock', 'fairLock'],
] as const)("kazoo's %s and a %s", (recipe, kind) => {
  const path = `/holdfast/${recipe}`

  test("kazoo excludes Holdfast, and kazoo's release wakes the Holdfast waiter", async () => {
    const lock = holdfast[kind](recipe)
    await python.send('take', recipe, path)
    expect(await lock.tryAcquire()).toBeNull()
    expect(await lock.isLocked()).toBe(true)
    expect(await listed(holdfast, recipe)).toEqual([recipe])
    await fixture.untilNodes(recipe, 1)
    const waiting = lock.acquire()
    await fixture.untilNodes(recipe, 2)
    await python.send('release', recipe, path)
    expect(await (await waiting).release()).toBe('released')
  })

  test('Holdfast excludes kazoo, and waiters are served in order', async () => {
    const lease = await holdfast[kind](recipe).acquire()
    expect(await python.send('try', recipe, path)).toBe(false)
    const second = (await fixture.holdfast())[kind](recipe).acquire()
    await fixture.untilNodes(recipe, 2)
    const third = python.send('take', recipe, path)
    await fixture.untilNodes(recipe, 3)
    await lease.release()
    await (await second).release()
    expect(await third).toBe(true)
    await python.send('release', recipe, path)
  })
})

test("kazoo ignores a Holdfast holder unless kazoo's extra_lock_patterns option is set, as the documentation warns", async () => {
  await holdfast.lock('unconfigured').acquire()
  expect(await python.send('try', 'unconfigured', '/holdfast/unconfigured')).toBe(true)
})

test("Holdfast treats a node named by the go-zookeeper library as an entry in the lock's queue", async () => {
  await fixture.other.create('/go', NO_DATA, 'container')
  const { path } = await fixture.other.create(
    `/go/_c_${'0f'.repeat(16)}-lock-`,
    NO_DATA,
    'ephemeral-sequential',
  )
  const waiting = holdfast.lock('go').acquire()
  await fixture.untilNodes('go', 2)
  expect((await holdfast.lock('go').holder())?.owner).toBe(path.slice('/go/'.length))
  await fixture.other.delete(path)
  expect((await waiting).held).toBe(true)
})

describe('WrongTypeError names the node and its content', () => {
  test('when the name is used by another type of lock or synchronizer', async () => {
    await holdfast.lock('taken').acquire()
    const [child] = await fixture.nodes('taken')
    const message = `Node '/holdfast/taken' holds a lock (child node '${String(child)}')`
    const { read } = holdfast.readWriteLock('taken')
    await expect(read.tryAcquire()).rejects.toThrow(message)
    await expect(read.isLocked()).rejects.toThrow(message)
    await expect(read.forceRelease()).rejects.toThrow(message)
    await expect(holdfast.countDownLatch('taken').getCount()).rejects.toThrow(message)
    await expect(holdfast.countDownLatch('taken').wait()).rejects.toThrow(message)
    await expect(holdfast.permitSemaphore('taken', { permits: 1 }).acquire()).rejects.toThrow(message)
  })

  test('for a member of a multi lock', async () => {
    await holdfast.countDownLatch('counted').trySetCount(1)
    await expect(
      holdfast.multiLock([holdfast.lock('a'), holdfast.lock('counted')]).acquire(),
    ).rejects.toThrow("Node '/holdfast/counted' holds a latch (child node 'latch')")
  })

  test("for Curator's LeaderLatch", async () => {
    await fixture.other.create('/latched', NO_DATA, 'container')
    await fixture.other.create('/latched/_c_1-latch-', NO_DATA, 'ephemeral-sequential')
    await expect(holdfast.leader('latched').campaign()).rejects.toThrow(
      "holds unrelated data (child node '_c_1-latch-0000000000')",
    )
  })
})

test.each<[string, (instance: Holdfast) => Promise<unknown>]>([
  ['lock', (instance) => instance.lock('x').acquire()],
  ['permits', (instance) => instance.permitSemaphore('x', { permits: 1 }).acquire()],
  ['latch', (instance) => instance.countDownLatch('x').trySetCount(1)],
  ['token', (instance) => instance.fencedLock('x').raiseToken(1)],
])('a root that was deleted with its ancestors is recreated: %s', async (top, use) => {
  const instance = await fixture.holdfast(
    { identity: false },
    `${fixture.server.url}/holdfast/${top}/shop/locks`,
  )
  for (const path of [`/${top}/shop/locks`, `/${top}/shop`, `/${top}`]) await fixture.other.delete(path)
  expect(await listed(instance, '*')).toEqual([])
  expect(await use(instance)).toBeTruthy()
  expect(await fixture.nodes(`${top}/shop`)).toEqual(['locks'])
})

test('locks() works although another ZooKeeper user owns the `~processes` node', async () => {
  const url = `127.0.0.1:${String(fixture.server.port)}/holdfast/teams`
  const anybody = await fixture.holdfast({ identity: false }, `zookeeper://${url}`)
  const team = await fixture.holdfast({ zookeeper: { acl: 'creator' } }, `zookeeper://team:secret@${url}`)
  await team.lock('theirs').acquire()
  await expect.poll(() => fixture.nodes('teams')).toContain('~processes')
  await anybody.lock('mine').acquire()
  const observer = await fixture.holdfast({}, `zookeeper://${url}`)
  expect(await listed(observer, '*')).toEqual(['mine'])
  await expect(listed(observer, 'theirs')).rejects.toThrow('NoAuth')
})
