/** Multi-locks and red locks: a failed attempt must leave no member locked. */
import { describe, expect, test } from 'vitest'
import { lockAcquire, multiAcquire } from '../../src/stores/redis/scripts.ts'
import { simulateEachTest } from '../sim/each-test.ts'
import { eventually } from '../support/eventually.ts'
import type { Request } from '../support/proxy.ts'
import { openFixture } from './support/fixture.ts'
import { IDLE, OTHER_OWNER, SHORT_LEASE_MS } from './support/helpers.ts'
import { redLockOn, openServers } from './support/servers.ts'

simulateEachTest()

const NAMES = ['accounts:1', 'accounts:2', 'accounts:3'] as const
const RED = 'orders:42'

describe.each(['ioredis', 'node-redis'] as const)('with %s', (library) => {
  test('fault 93: a multi-lock acquire that is aborted or times out releases the members it has taken', async () => {
    await using fixture = await openFixture()
    const client = () => (library === 'ioredis' ? Promise.resolve(fixture.ioredis()) : fixture.nodeRedis())
    // Separate clients force the members to be acquired one at a time.
    const holdfasts = [
      fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }, await client()),
      fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS }, await client()),
      fixture.holdfast({}, await client()),
    ]
    const [first] = holdfasts
    const multi = first?.multiLock(holdfasts.map((holdfast, i) => holdfast.lock(NAMES[i] ?? '')))
    await fixture.command('HSET', NAMES[2], OTHER_OWNER, 1)

    const both = async () => (await fixture.command('EXISTS', NAMES[0], NAMES[1])) === 2
    const controller = new AbortController()
    const waiting = multi?.acquire({ signal: controller.signal })
    await eventually(both, 'the first two are taken')
    controller.abort(new Error('gone'))
    await expect(waiting).rejects.toThrow('gone')
    await fixture.untilGone(NAMES[0])
    await fixture.untilGone(NAMES[1])

    const timed = multi?.tryAcquire({ waitTime: 900 })
    await eventually(both, 'the first two are taken again')
    expect(await timed).toBeNull()
    await fixture.untilGone(NAMES[0])
    await fixture.untilGone(NAMES[1])
    for (const holdfast of holdfasts) expect(holdfast.stats()).toEqual(IDLE)
    expect(await fixture.command('HGETALL', NAMES[2])).toEqual([OTHER_OWNER, '1'])
  })
})

test('fault 93: close() during a multi-lock acquire releases the members it has taken', async () => {
  await using fixture = await openFixture()
  const [mine, others] = [fixture.holdfast(), fixture.holdfast()]
  const multi = mine.multiLock([others.lock(NAMES[0]), others.lock(NAMES[1]), others.mutex(NAMES[2])])
  await fixture.command('SET', NAMES[2], 'somebody')
  const waiting = multi.acquire()
  await eventually(async () => (await fixture.command('EXISTS', NAMES[0], NAMES[1])) === 2, 'two are taken')
  await mine.close({ drain: 0 })
  await expect(waiting).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
  await fixture.untilGone(NAMES[0])
  await fixture.untilGone(NAMES[1])
})

test('fault 93: a multi-lock uses a new owner id after an unanswered attempt', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({ commandTimeout: 300 }, fixture.ioredis({ port: proxy.port }))
  const locks = [holdfast.lock(NAMES[0]), holdfast.lock(NAMES[1])]
  await holdfast.multiLock(locks).using(() => 0)
  const shas = [multiAcquire.script.sha, lockAcquire.script.sha]
  const isAttempt = ({ argv }: Request): boolean => shas.includes(argv[1] ?? '')
  const ownerOf = ({ argv }: Request): string => argv[3 + Number(argv[2])] ?? ''
  await fixture.command('HSET', NAMES[0], OTHER_OWNER, 1)
  proxy.requests.length = 0
  const gate = proxy.holdReplies(({ request }) => request !== undefined && isAttempt(request))
  const controller = new AbortController()
  const waiting = holdfast.multiLock(locks).acquire({ signal: controller.signal })
  await eventually(() => proxy.requests.filter(isAttempt).length >= 3, 'a third attempt')
  const [first = '', ...others] = proxy.requests.filter(isAttempt).map(ownerOf)
  controller.abort(new Error('enough'))
  await expect(waiting).rejects.toThrow('enough')
  gate.release()
  expect(first).not.toBe('')
  expect(others).not.toContain(first)
})

test('fault 93: aborting a red lock acquire leaves no key on any server', async () => {
  await using servers = await openServers(5)
  const members = servers.holdfasts()
  const red = await redLockOn(RED, members, { memberTimeout: 3_600_000 })
  for (const index of [3, 4]) await servers.at(index).command('HSET', RED, OTHER_OWNER, 1)
  servers.at(2).server.pause()
  const controller = new AbortController()
  const waiting = red.acquire({ signal: controller.signal })
  await eventually(async () => (await servers.count(RED, [0, 1])) === 2, 'two have granted')
  controller.abort(new Error('gone'))
  await expect(waiting).rejects.toThrow('gone')
  await servers.untilGone(RED, [0, 1])
  // The third server's grant is undone once it resumes.
  servers.at(2).server.resume()
  // This query follows the acquire on the same connection, so the server has run the acquire when it replies.
  await members[2]?.lock(RED).isLocked()
  await servers.untilGone(RED, [0, 1, 2])
  expect(members.every((member) => member.stats().held === 0)).toBe(true)
})

test('fault 34: a multi-lock with waitTime 0 sends exactly one attempt per member', async () => {
  await using fixture = await openFixture()
  const [one, two] = [fixture.holdfast(), fixture.holdfast()]
  const multi = one.multiLock([one.lock(NAMES[0]), two.lock(NAMES[1]), one.mutex(NAMES[2])])
  await multi.using(() => 0)
  await fixture.resetCallCounts()
  const lease = await multi.tryAcquire()
  expect(lease).not.toBeNull()
  expect(await fixture.scriptCount()).toBe(3)
  await lease?.release()

  await fixture.command('SET', NAMES[2], 'somebody')
  await fixture.resetCallCounts()
  expect(await multi.tryAcquire()).toBeNull()
  // Three attempts and two releases.
  expect(await fixture.scriptCount()).toBe(5)
})
