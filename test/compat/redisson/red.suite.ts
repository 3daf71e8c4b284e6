/**
 * Tests a red lock on three servers shared by Redisson (Java) and Holdfast (Node). Each server stores an ordinary
 * lock.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import type { Holdfast, RedLock } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaLock, multiReference, onServer, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

const SERVER_INDEXES = [0, 1, 2]
const ALL = [true, true, true]
const NONE = [false, false, false]
/** No member hangs in these tests, but a busy machine can exceed the default timeout. */
const MEMBER_TIMEOUT_MS = 20_000

/** Three servers and the indexes of the Java clients connected to them. */
interface ServerGroup {
  readonly servers: readonly RedisServer[]
  readonly clientIndexes: readonly number[]
}

interface Sides {
  readonly group: ServerGroup
  readonly java: JavaLock
  readonly node: RedLock
  readonly members: readonly Holdfast[]
}

export function redSuite(fixture: RedissonFixture): void {
  describe('RedLock and getRedLock', () => {
    let open: ServerGroup | undefined
    beforeAll(async () => {
      open = await openGroup(fixture)
    })
    afterAll(async () => {
      if (open !== undefined) await closeGroup(fixture, open)
    })
    const group = (): ServerGroup => {
      if (open === undefined) throw new Error('the servers are available only inside a test')
      return open
    }
    held(fixture, group)
    handOffs(fixture, group)
    oneDown(fixture)
  })
}

async function openGroup({ resources: { java } }: RedissonFixture): Promise<ServerGroup> {
  const servers = await Promise.all(SERVER_INDEXES.map(() => startRedis()))
  return { servers, clientIndexes: await Promise.all(servers.map(({ port }) => java.open(port))) }
}

async function closeGroup(
  { resources: { java } }: RedissonFixture,
  { servers, clientIndexes }: ServerGroup,
): Promise<void> {
  await Promise.all(clientIndexes.map((index) => java.close(index)))
  await Promise.all(servers.map((server) => server.stop()))
}

async function sides(scope: TestScope, group: ServerGroup): Promise<Sides> {
  const { servers, clientIndexes } = group
  const members = await Promise.all(servers.map(({ port }) => scope.holdfast({}, port)))
  const [first] = members
  if (first === undefined) throw new Error('there is no server')
  const ref = multiReference(
    clientIndexes.map((index) => onServer(index, reference('getLock', scope.name))),
    'getRedLock',
  )
  return {
    group,
    members,
    java: new JavaLock(scope.thread(), ref),
    node: first.redLock(scope.name, members, { memberTimeout: MEMBER_TIMEOUT_MS }),
  }
}

/** Returns the member lock on one server, as seen by a separate Java thread. */
function single(scope: TestScope, { group }: Sides, index: number): JavaLock {
  const ref = onServer(group.clientIndexes[index] ?? NaN, reference('getLock', scope.name))
  return new JavaLock(scope.thread('single'), ref)
}

/** Returns, for each server, whether the lock is held there. */
function taken({ name }: TestScope, { servers }: ServerGroup): Promise<boolean[]> {
  return Promise.all(servers.map(async (server) => (await server.send('EXISTS', name)) === 1))
}

function untilTaken(scope: TestScope, group: ServerGroup, clientIndexes: readonly boolean[]): Promise<void> {
  return eventually(
    async () => String(await taken(scope, group)) === String(clientIndexes),
    `taken: ${String(clientIndexes)}`,
  )
}

function held(fixture: RedissonFixture, group: () => ServerGroup): void {
  fixture.test('while Java holds the red lock, Node can acquire neither it nor any member', async (scope) => {
    const both = await sides(scope, group())
    const { java, node, members } = both
    await java.lock(VERY_LONG_MS)
    expect(await node.tryAcquire()).toBeNull()
    for (const member of members) expect(await member.lock(scope.name).tryAcquire()).toBeNull()
    await java.unlock()
    await untilTaken(scope, both.group, NONE)
    const lease = await node.tryAcquire()
    expect(lease?.held).toBe(true)
    await untilTaken(scope, both.group, ALL)
  })

  fixture.test('while Node holds the red lock, Java can acquire neither it nor any member', async (scope) => {
    const both = await sides(scope, group())
    const { java, node } = both
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    expect(await java.tryLock(0, VERY_LONG_MS)).toBe(false)
    await untilTaken(scope, both.group, ALL)
    for (const index of SERVER_INDEXES) expect(await single(scope, both, index).tryLock()).toBe(false)
    expect(await lease.release()).toBe('released')
    // release() resolves once a majority has answered.
    await untilTaken(scope, both.group, NONE)
    expect(await java.tryLock(0, VERY_LONG_MS)).toBe(true)
    expect(await taken(scope, both.group)).toEqual(ALL)
  })

  fixture.test('Java and Node can each acquire a majority while one member is busy', async (scope) => {
    const both = await sides(scope, group())
    const { java, node } = both
    await single(scope, both, 1).lock(VERY_LONG_MS)
    expect(await java.tryLock(0, VERY_LONG_MS)).toBe(true)
    expect(await node.tryAcquire()).toBeNull()
    await java.unlock()
    await untilTaken(scope, both.group, [false, true, false])
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    expect(await java.tryLock(0, VERY_LONG_MS)).toBe(false)
    expect(await lease.release()).toBe('released')
  })

  fixture.test('if two members are busy, Java and Node both fail and leave the third free', async (scope) => {
    const both = await sides(scope, group())
    for (const index of [0, 2]) await single(scope, both, index).lock(VERY_LONG_MS)
    expect(await both.node.tryAcquire()).toBeNull()
    expect(await both.java.tryLock(0, VERY_LONG_MS)).toBe(false)
    await untilTaken(scope, both.group, [true, false, true])
  })

  fixture.test(
    "the watchdog renews Node's lease, which is lost when Java force-unlocks two members",
    async (scope) => {
      const both = await sides(scope, group())
      const lease = await both.node.acquire()
      await sleep(1.3 * WATCHDOG_MS)
      expect([lease.held, await both.java.tryLock()]).toEqual([true, false])
      // If a renewal falls between the two calls, the lease keeps its majority and regains the first member.
      await eventually(async () => {
        await single(scope, both, 0).forceUnlock()
        await single(scope, both, 1).forceUnlock()
        return lease.signal.aborted
      }, "the lease's signal is aborted")
      expect(['stolen', 'expired']).toContain(await lease.release())
      await untilTaken(scope, both.group, NONE)
      expect(await both.java.tryLock()).toBe(true)
    },
  )
}

function handOffs(fixture: RedissonFixture, group: () => ServerGroup): void {
  fixture.test("Java's release wakes a Node waiter, and vice versa", async (scope) => {
    const both = await sides(scope, group())
    const { java, node } = both
    await java.lock(VERY_LONG_MS)
    const inNode = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS, pollInterval: VERY_LONG_MS }))
    await untilSubscribed(scope, both.group)
    expect(inNode.settled).toBe(false)
    await java.unlock()
    const lease = await inNode.promise
    const inJava = trackSettled(java.tryLock(VERY_LONG_MS / 2, VERY_LONG_MS))
    await sleep(100)
    expect(inJava.settled).toBe(false)
    await lease.release()
    expect(await inJava.promise).toBe(true)
  })

  fixture.test(
    'contending Java threads and Node callers never hold the lock at the same time',
    async (scope) => {
      const both = await sides(scope, group())
      await expectSafeContention(scope, {
        java: [{ reference: both.java.reference, kind: 'alone' }],
        node: [{ enter: () => both.node.acquire({ leaseTime: VERY_LONG_MS }), kind: 'alone' }],
        leaseMs: VERY_LONG_MS,
      })
    },
  )
}

/** Waits until the lock's channel has a subscriber on every server. */
function untilSubscribed({ name }: TestScope, { servers }: ServerGroup): Promise<void> {
  const channel = `redisson_lock__channel:{${name}}`
  return eventually(async () => {
    const replies = await Promise.all(servers.map((server) => server.send('PUBSUB', 'NUMSUB', channel)))
    return replies.every((reply) => Array.isArray(reply) && Number(reply[1]) >= 1)
  }, 'every server has a subscriber')
}

function oneDown(fixture: RedissonFixture): void {
  fixture.test(
    'with one server down, Java and Node still exclude each other and hand the lock over',
    async (scope) => {
      const group = await openGroup(fixture)
      scope.onCleanup(() => closeGroup(fixture, group))
      const both = await sides(scope, group)
      const { java, node } = both
      await java.lock(VERY_LONG_MS)
      await group.servers[2]?.stop()
      expect(await node.tryAcquire()).toBeNull()
      const waiting = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS }))
      await sleep(100)
      expect(waiting.settled).toBe(false)
      await java.unlock()
      const lease = await waiting.promise
      expect(await java.tryLock(0, VERY_LONG_MS)).toBe(false)
      const inJava = trackSettled(java.tryLock(VERY_LONG_MS / 2, VERY_LONG_MS))
      await sleep(100)
      expect(inJava.settled).toBe(false)
      expect(await lease.release()).toBe('released')
      expect(await inJava.promise).toBe(true)
      expect(await node.tryAcquire()).toBeNull()
    },
  )
}
