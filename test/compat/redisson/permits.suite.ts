/** Tests a semaphore with expiring permits shared by Redisson (Java) and Holdfast (Node). */
import { describe, expect } from 'vitest'
import type { PermitSemaphore } from '../../../src/index.ts'
import { PeerPermits } from '../imitation/permit-semaphore.ts'
import { eventually } from '../../support/eventually.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaPermits, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

interface Sides {
  readonly java: JavaPermits
  readonly node: PermitSemaphore
  /** Reads the stored state with raw commands. */
  readonly view: PeerPermits
}

export function permitsSuite(fixture: RedissonFixture): void {
  describe('PermitSemaphore and getPermitExpirableSemaphore', () => {
    sharedPermits(fixture)
    wakeUps(fixture)
    leases(fixture)
    // Older Redisson versions have no acquiredPermits or setPermits.
    if (fixture.since('3.19.1')) totals(fixture)
    fixture.test(
      'contending Java threads and Node callers never exceed the number of permits',
      async (scope) => {
        const { java, node } = await sides(scope, 2)
        const enter = async () => {
          const lease = await node.acquire()
          return { release: () => lease.release() }
        }
        await expectSafeContention(scope, {
          java: [{ reference: java.reference, kind: 2 }],
          node: [{ enter, kind: 2 }],
        })
        expect(await java.availablePermits()).toBe(2)
      },
    )
  })
}

async function sides(scope: TestScope, permits: number, thread?: string): Promise<Sides> {
  const node = (await scope.holdfast()).permitSemaphore(scope.name)
  if (permits > 0) expect(await node.trySet(permits)).toBe(true)
  const java = new JavaPermits(scope.thread(thread), reference('getPermitExpirableSemaphore', scope.name))
  return { java, node, view: new PeerPermits(scope.connection, scope.name) }
}

function sharedPermits(fixture: RedissonFixture): void {
  fixture.test(
    "Java and Node share the permits, and each can release the other's permit by id",
    async (scope) => {
      const { java, node, view } = await sides(scope, 2)
      const id = await java.acquire()
      expect(id).toMatch(/^[0-9a-f]{32}$/)
      const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
      expect(new Set(await view.ids())).toEqual(new Set([id, ...lease.ids]))
      expect(await java.tryAcquire(0)).toBeNull()
      expect(await node.tryAcquire()).toBeNull()
      await node.release(id)
      expect(await java.tryRelease(id)).toBe(false)
      expect(await java.tryRelease(lease.ids[0] ?? '')).toBe(true)
      expect(await java.availablePermits()).toBe(2)
      await expect(node.release(lease.ids[0] ?? '')).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
    },
  )

  fixture.test('only the first attempt to set the number of permits succeeds', async (scope) => {
    const { java, node } = await sides(scope, 0)
    expect(await java.trySetPermits(3)).toBe(true)
    expect(await node.trySet(5)).toBe(false)
    expect(await node.available()).toBe(3)
    expect(await java.trySetPermits(4)).toBe(false)
  })

  if (!fixture.since('3.41.0')) return
  fixture.test('releasing several ids releases none if one id is unknown', async (scope) => {
    const { java, node } = await sides(scope, 3)
    const lease = await node.acquire(2, { leaseTime: VERY_LONG_MS })
    const unknown = '00'.repeat(16)
    expect(await java.tryReleaseAll([...lease.ids, unknown])).toBe(0)
    expect(await java.availablePermits()).toBe(1)
    expect(await java.tryReleaseAll(lease.ids)).toBe(2)
    const [one, two] = [await java.acquire(), await java.acquire()]
    await expect(node.releaseAll([one, two, unknown])).rejects.toMatchObject({ code: 'HOLDFAST_NOT_HELD' })
    expect(await java.availablePermits()).toBe(1)
    await node.releaseAll([one, two])
    expect(await java.availablePermits()).toBe(3)
  })
}

function wakeUps(fixture: RedissonFixture): void {
  fixture.test("Java's release wakes a Node waiter", async (scope) => {
    const { java, node, view } = await sides(scope, 1)
    const id = await java.acquire(VERY_LONG_MS)
    const waiting = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, view.channel)
    expect(waiting.settled).toBe(false)
    await java.release(id)
    expect(await (await waiting.promise).release()).toBe('released')
  })

  fixture.test("Node's release wakes a Java waiter", async (scope) => {
    const { java, node } = await sides(scope, 1)
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    const waiting = trackSettled(java.acquire())
    await java.thread.untilAsleep()
    expect(waiting.settled).toBe(false)
    await lease.release()
    await java.release(await waiting.promise)
  })

  fixture.test('permits added by Java wake a Node waiter, and vice versa', async (scope) => {
    const { java, node, view } = await sides(scope, 1)
    await java.acquire()
    const inNode = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, view.channel)
    await java.addPermits(1)
    await inNode.promise
    const inJava = trackSettled(java.acquire())
    await java.thread.untilAsleep()
    await node.add(1)
    await inJava.promise
    expect(await java.availablePermits()).toBe(0)
  })

  fixture.test("Node's release of two permits wakes two Java waiters", async (scope) => {
    const { node } = await sides(scope, 2)
    const lease = await node.acquire(2, { leaseTime: VERY_LONG_MS })
    const waiting: Promise<string>[] = []
    for (const title of ['one', 'two']) {
      const thread = scope.thread(title)
      waiting.push(new JavaPermits(thread, reference('getPermitExpirableSemaphore', scope.name)).acquire())
      await thread.untilAsleep()
    }
    await lease.release()
    await Promise.all(waiting)
  })
}

function leases(fixture: RedissonFixture): void {
  fixture.test("a Node waiter gets Java's expired permit, and vice versa", async (scope) => {
    const { java, node } = await sides(scope, 1)
    const id = await java.acquire(500)
    const lease = await node.acquire({ leaseTime: 500 })
    const { signal } = lease
    expect(await java.tryRelease(id)).toBe(false)
    const next = await java.acquire()
    expect(lease.held).toBe(false)
    expect(await lease.release()).toBe('expired')
    await eventually(() => signal.aborted, "the lease's signal is aborted")
    expect(await java.tryRelease(next)).toBe(true)
  })

  fixture.test("Java and Node can update the lease time of each other's permits", async (scope) => {
    const { java, node, view } = await sides(scope, 2)
    const id = await java.acquire(60_000)
    expect(await node.updateLeaseTime(id, VERY_LONG_MS)).toBe(true)
    expect(await view.leaseOf(id)).toBeGreaterThan(VERY_LONG_MS / 2)
    const lease = await node.acquire({ leaseTime: 60_000 })
    expect(await java.updateLeaseTime(lease.ids[0] ?? '', VERY_LONG_MS)).toBe(true)
    expect(await node.remainingTime(lease.ids[0] ?? '')).toBeGreaterThan(VERY_LONG_MS / 2)
  })

  fixture.test('Node reports an infinite remaining time for a Java permit without a lease', async (scope) => {
    const { java, node } = await sides(scope, 1)
    const id = await java.acquire()
    expect(await node.remainingTime(id)).toBe(Infinity)
    expect(await node.acquired()).toBe(1)
    await node.release(id)
  })

  fixture.test("Node's watchdog renews a permit while Java waits for it", async (scope) => {
    const { java, node } = await sides(scope, 1)
    const lease = await node.acquire()
    expect(await java.tryAcquire(1.6 * WATCHDOG_MS)).toBeNull()
    expect([lease.held, await lease.release()]).toEqual([true, 'released'])
  })

  fixture.test("Node's lease is lost when Java releases its permit by id", async (scope) => {
    const { java, node } = await sides(scope, 1)
    const lease = await node.acquire()
    expect(await java.tryRelease(lease.ids[0] ?? '')).toBe(true)
    await eventually(() => lease.signal.aborted, 'the next renewal detects the loss')
    expect(await lease.release()).toBe('stolen')
    expect(await java.availablePermits()).toBe(1)
  })
}

function totals(fixture: RedissonFixture): void {
  fixture.test('Java and Node report the same counts, and both can change the total', async (scope) => {
    const { java, node } = await sides(scope, 3)
    await java.acquire()
    await node.acquire({ leaseTime: VERY_LONG_MS })
    const counts = async () => [
      [await java.availablePermits(), await java.acquiredPermits()],
      [await node.available(), await node.acquired()],
    ]
    expect(await counts()).toEqual([
      [1, 2],
      [1, 2],
    ])
    await java.setPermits(5)
    expect(await node.total()).toBe(5)
    await node.set(1)
    expect(await counts()).toEqual([
      [-1, 2],
      [-1, 2],
    ])
    expect(await node.tryAcquire()).toBeNull()
    expect(await java.tryAcquire(0)).toBeNull()
  })
}
