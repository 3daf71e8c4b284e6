/** Tests a multi-lock shared by Redisson (Java) and Holdfast (Node). Each member is stored as an ordinary lock. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import type { Holdfast, MultiLock } from '../../../src/index.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaLock, multiReference, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

interface Sides {
  readonly java: JavaLock
  readonly node: MultiLock
  readonly names: readonly [string, string]
  readonly holdfast: Holdfast
}

export function multiSuite(fixture: RedissonFixture): void {
  describe('MultiLock and getMultiLock', () => {
    fixture.test(
      'while Java holds the multi-lock, Node can acquire neither it nor any member',
      async (scope) => {
        const { java, node, names, holdfast } = await sides(scope)
        await java.lock()
        expect(await node.tryAcquire()).toBeNull()
        for (const name of names) expect(await holdfast.lock(name).tryAcquire()).toBeNull()
        await java.unlock()
        expect(await node.tryAcquire()).not.toBeNull()
      },
    )

    fixture.test(
      'while Node holds the multi-lock, Java can acquire neither it nor any member',
      async (scope) => {
        const { java, node, names } = await sides(scope)
        const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
        expect(await java.tryLock()).toBe(false)
        for (const name of names) expect(await single(scope, name).tryLock()).toBe(false)
        expect(await lease.release()).toBe('released')
        expect(await java.tryLock()).toBe(true)
      },
    )

    fixture.test(
      'if one member is busy, Java and Node both fail and leave the other member free',
      async (scope) => {
        const { java, node, names, holdfast } = await sides(scope)
        const [first, second] = names
        await single(scope, second, 'other').lock(VERY_LONG_MS)
        expect(await node.tryAcquire()).toBeNull()
        expect(await scope.ttl(first)).toBe(-2)
        await single(scope, second, 'other').unlock()
        const lease = await holdfast.lock(second).acquire({ leaseTime: VERY_LONG_MS })
        expect(await java.tryLock()).toBe(false)
        expect(await scope.ttl(first)).toBe(-2)
        await lease.release()
        expect(await java.tryLock()).toBe(true)
      },
    )

    fixture.test("Node waits for Java's release, and Java waits for Node's", async (scope) => {
      const { java, node } = await sides(scope)
      await java.tryLock(0, VERY_LONG_MS)
      const inNode = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS }))
      await sleep(100)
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
      "the watchdog renews Node's lease, which is lost when Java force-unlocks one member",
      async (scope) => {
        const { java, node, names } = await sides(scope)
        const lease = await node.acquire()
        await sleep(1.3 * WATCHDOG_MS)
        expect([lease.held, await java.tryLock()]).toEqual([true, false])
        const lost = new Promise((resolve) => {
          lease.signal.addEventListener('abort', resolve, { once: true })
        })
        await single(scope, names[1]).forceUnlock()
        await lost
        expect(lease.held).toBe(false)
        expect(await lease.release()).toBe('stolen')
        expect(await java.tryLock()).toBe(true)
      },
    )

    fixture.test(
      'Java and Node do not deadlock when they list the members in opposite order',
      async (scope) => {
        const { java, holdfast, names } = await sides(scope)
        const [first, second] = names
        const opposite = holdfast.multiLock([holdfast.lock(second), holdfast.lock(first)])
        await expectSafeContention(scope, {
          java: [{ reference: java.reference, kind: 'alone' }],
          node: [
            { enter: () => opposite.acquire({ leaseTime: VERY_LONG_MS }), kind: 'alone' },
            { enter: () => holdfast.lock(first).acquire({ leaseTime: VERY_LONG_MS }), kind: 'alone' },
          ],
        })
      },
    )
  })
}

async function sides(scope: TestScope): Promise<Sides> {
  const names = [scope.name, `${scope.name}:2`] as const
  const holdfast = await scope.holdfast()
  return {
    names,
    holdfast,
    java: new JavaLock(scope.thread(), multiReference(names.map((name) => reference('getLock', name)))),
    node: holdfast.multiLock(names.map((name) => holdfast.lock(name))),
  }
}

function single(scope: TestScope, name: string, thread = 'single'): JavaLock {
  return new JavaLock(scope.thread(thread), reference('getLock', name))
}
