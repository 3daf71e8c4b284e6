/** Tests a plain semaphore shared by Redisson (Java) and Holdfast (Node). */
import { describe, expect } from 'vitest'
import type { Semaphore } from '../../../src/index.ts'
import { PeerSemaphore } from '../imitation/semaphore.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaSemaphore, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

interface Sides {
  readonly java: JavaSemaphore
  readonly node: Semaphore
  readonly channel: string
}

export function semaphoreSuite(fixture: RedissonFixture): void {
  describe('Semaphore and getSemaphore', () => {
    counting(fixture)
    wakeUps(fixture)
    fixture.test(
      'contending Java threads and Node callers never exceed the number of permits',
      async (scope) => {
        const { java, node } = await sides(scope, 2)
        await expectSafeContention(scope, {
          java: [{ reference: java.reference, kind: 2 }],
          node: [{ enter: () => node.acquire(), kind: 2 }],
        })
        expect(await java.availablePermits()).toBe(2)
      },
    )
  })
}

async function sides(scope: TestScope, permits: number): Promise<Sides> {
  const node = (await scope.holdfast()).semaphore(scope.name)
  if (permits > 0) expect(await node.trySet(permits)).toBe(true)
  const java = javaSemaphore(scope)
  return { java, node, channel: new PeerSemaphore(scope.connection, scope.name).channel }
}

function javaSemaphore(scope: TestScope, thread?: string): JavaSemaphore {
  return new JavaSemaphore(scope.thread(thread), reference('getSemaphore', scope.name))
}

function counting(fixture: RedissonFixture): void {
  fixture.test('Java and Node acquire, release, add and drain permits of one shared count', async (scope) => {
    const { java, node } = await sides(scope, 0)
    expect(await java.trySetPermits(3)).toBe(true)
    expect(await node.trySet(5)).toBe(false)
    const grant = await node.acquire(2)
    expect(await java.availablePermits()).toBe(1)
    expect(await java.tryAcquire(2)).toBe(false)
    expect(await java.tryAcquire()).toBe(true)
    expect(await node.tryAcquire()).toBeNull()
    await grant.release()
    expect(await java.availablePermits()).toBe(2)
    await node.release()
    expect(await java.drainPermits()).toBe(3)
    expect(await node.available()).toBe(0)
    await java.addPermits(4)
    expect(await node.drain()).toBe(4)
    await node.add(-2)
    expect(await java.availablePermits()).toBe(-2)
  })

  fixture.test(
    'Node reports a deleted semaphore as uninitialised until Java sets it again',
    async (scope) => {
      const { java, node } = await sides(scope, 2)
      expect(await java.delete()).toBe(true)
      await expect(node.tryAcquire()).rejects.toMatchObject({ code: 'HOLDFAST_NOT_INITIALISED' })
      expect(await node.releaseIfExists()).toBe(false)
      expect(await java.trySetPermits(1)).toBe(true)
      expect(await node.tryAcquire()).not.toBeNull()
    },
  )
}

function wakeUps(fixture: RedissonFixture): void {
  fixture.test("Java's release wakes a Node waiter", async (scope) => {
    const { java, node, channel } = await sides(scope, 1)
    await java.acquire()
    const waiting = trackSettled(node.acquire(1, { pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, channel)
    expect(waiting.settled).toBe(false)
    await java.release()
    expect(await (await waiting.promise).release()).toBe('released')
  })

  // A Java waiter never polls; only a message wakes it.
  fixture.test('a Java waiter is woken when Node releases or adds a permit', async (scope) => {
    const { java, node } = await sides(scope, 1)
    const grant = await node.acquire()
    const first = trackSettled(java.acquire())
    await java.thread.untilAsleep()
    expect(first.settled).toBe(false)
    await grant.release()
    await first.promise
    const second = trackSettled(java.acquire())
    await java.thread.untilAsleep()
    expect(second.settled).toBe(false)
    await node.add(1)
    await second.promise
  })

  fixture.test("Node's release of three permits wakes three Java waiters", async (scope) => {
    const { node } = await sides(scope, 3)
    const grant = await node.acquire(3)
    const waiters = ['one', 'two', 'three'].map((title) => javaSemaphore(scope, title))
    const waiting = waiters.map((java) => trackSettled(java.acquire()))
    for (const { thread } of waiters) await thread.untilAsleep()
    expect(waiting.map(({ settled }) => settled)).toEqual([false, false, false])
    await grant.release()
    await Promise.all(waiting.map(({ promise }) => promise))
  })

  fixture.test("Java's release of three permits wakes several Node waiters", async (scope) => {
    const { java, node, channel } = await sides(scope, 3)
    await java.acquire(3)
    const waiting = [1, 2].map((permits) =>
      trackSettled(node.acquire(permits, { pollInterval: VERY_LONG_MS })),
    )
    await scope.untilSubscribers(1, channel)
    await java.release(3)
    await Promise.all(waiting.map(({ promise }) => promise))
    expect(await java.availablePermits()).toBe(0)
  })

  fixture.test('a Java waiter is woken when Node initialises the semaphore', async (scope) => {
    const { java } = await sides(scope, 0)
    const waiter = javaSemaphore(scope, 'waiter')
    const waiting = trackSettled(waiter.acquire())
    await waiter.thread.untilAsleep()
    const node = (await scope.holdfast()).semaphore(scope.name)
    expect(await node.trySet(1)).toBe(true)
    await waiting.promise
    expect(await java.availablePermits()).toBe(0)
  })
}
