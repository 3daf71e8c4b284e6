/** Tests a count-down latch shared by Redisson (Java) and Holdfast (Node). */
import { describe, expect } from 'vitest'
import type { CountDownLatch } from '../../../src/index.ts'
import { PeerLatch } from '../imitation/count-down-latch.ts'
import { JavaLatch, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import type { TestScope, RedissonFixture } from './support/fixture.ts'

interface Sides {
  readonly java: JavaLatch
  readonly node: CountDownLatch
  readonly channel: string
}

export function latchSuite(fixture: RedissonFixture): void {
  describe('CountDownLatch and getCountDownLatch', () => {
    fixture.test(
      'Java and Node share one count, which can be set again only after it reaches zero',
      async (scope) => {
        const { java, node } = await sides(scope)
        expect(await java.trySetCount(3)).toBe(true)
        expect(await node.trySetCount(5)).toBe(false)
        expect(await node.countDown()).toBe(2)
        await java.countDown()
        expect([await java.getCount(), await node.getCount()]).toEqual([1, 1])
        expect(await java.awaitFor(50)).toBe(false)
        expect(await node.tryWait({ waitTime: 50 })).toBe(false)
        expect(await node.countDown()).toBe(0)
        expect([await java.getCount(), await node.getCount()]).toEqual([0, 0])
        await java.await()
        await node.wait()
        expect(await node.trySetCount(1)).toBe(true)
        expect(await java.trySetCount(2)).toBe(false)
      },
    )

    fixture.test('all Java and Node waiters resume when Node counts down to zero', async (scope) => {
      const { node, waiters } = await waiting(scope, 2)
      expect(await node.countDown()).toBe(1)
      expect(waiters.map(({ settled }) => settled)).toEqual([false, false, false, false])
      await node.countDown()
      await Promise.all(waiters.map(({ promise }) => promise))
    })

    fixture.test('all Java and Node waiters resume when Java counts down to zero', async (scope) => {
      const { java, waiters } = await waiting(scope, 1)
      await java.countDown()
      await Promise.all(waiters.map(({ promise }) => promise))
    })

    // Java's await reads the count once and then waits for a message without a timeout.
    fixture.test('all Java and Node waiters resume when Node deletes the latch', async (scope) => {
      const { node, waiters } = await waiting(scope, 7)
      expect(await node.delete()).toBe(true)
      await Promise.all(waiters.map(({ promise }) => promise))
    })

    fixture.test(
      'Java can set a new count after Node deletes the latch or sets it to zero',
      async (scope) => {
        const { java, node } = await sides(scope)
        await node.trySetCount(2)
        expect(await node.delete()).toBe(true)
        expect(await java.trySetCount(1)).toBe(true)
        expect(await java.awaitFor(50)).toBe(false)
        await java.countDown()
        expect(await node.trySetCount(0)).toBe(true)
        await java.await()
        expect(await java.trySetCount(1)).toBe(true)
        expect(await java.awaitFor(50)).toBe(false)
        await node.countDown()
        await java.await()
      },
    )

    fixture.test(
      'Node treats a zero count stored by Java as open, and can set a new count',
      async (scope) => {
        const { java, node } = await sides(scope)
        expect(await java.trySetCount(0)).toBe(true)
        expect(await java.trySetCount(1)).toBe(false)
        await node.wait()
        expect(await node.trySetCount(1)).toBe(true)
        expect(await java.awaitFor(50)).toBe(false)
        await java.countDown()
        await node.wait()
      },
    )

    fixture.test('a Node waiter resumes when Java deletes the latch', async (scope) => {
      const { java, node, channel } = await sides(scope)
      await java.trySetCount(2)
      const inNode = node.wait()
      await scope.untilSubscribers(1, channel)
      expect(await java.delete()).toBe(true)
      await inNode
    })
  })
}

/** Sets the latch to `count` and starts two Java waiters and two Node waiters. */
async function waiting(scope: TestScope, count: number) {
  const { java, node, channel } = await sides(scope)
  expect(await node.trySetCount(count)).toBe(true)
  const other = (await scope.holdfast()).countDownLatch(scope.name)
  const latches = ['one', 'two'].map((title) => javaLatch(scope, title))
  const waits = [...latches.map((latch) => latch.await()), node.wait(), other.wait()]
  const waiters = waits.map((wait) => trackSettled(wait))
  for (const { thread } of latches) await thread.untilAsleep()
  await scope.untilSubscribers(3, channel)
  return { java, node, channel, waiters }
}

async function sides(scope: TestScope): Promise<Sides> {
  return {
    java: javaLatch(scope),
    node: (await scope.holdfast()).countDownLatch(scope.name),
    channel: new PeerLatch(scope.connection, scope.name).channel,
  }
}

function javaLatch(scope: TestScope, thread?: string): JavaLatch {
  return new JavaLatch(scope.thread(thread), reference('getCountDownLatch', scope.name))
}
