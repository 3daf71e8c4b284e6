/** Tests a fair lock whose queue is shared by Redisson (Java) and Holdfast (Node). */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import type { ExclusiveLock } from '../../../src/index.ts'
import { PeerFairLock } from '../imitation/fair-lock.ts'
import { eventually } from '../../support/eventually.ts'
import { both, exclusiveSuite, javaLock, type LockKind } from './exclusive.suite.ts'
import { JavaLock, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

const FAIR: LockKind = {
  title: 'FairLock and getFairLock',
  since: '3.0.0',
  reference: (name) => reference('getFairLock', name),
  node: (holdfast, name) => holdfast.fairLock(name),
  channel: (name) => `redisson_lock__channel:{${name}}:`,
  seesExpirySince: '3.32.0',
  reentrant: true,
}

const NON_REENTRANT: LockKind = {
  ...FAIR,
  title: 'non-reentrant FairLock and getNonReentrantFairLock',
  since: '4.4.0',
  reference: (name) => reference('getNonReentrantFairLock', name),
  node: (holdfast, name) => holdfast.fairLock(name, { reentrant: false }),
  reentrant: false,
}

export function fairSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, FAIR)
  exclusiveSuite(fixture, NON_REENTRANT)
  describe('the queue of FairLock and getFairLock', () => {
    fixture.test('Java and Node waiters acquire the lock in order of arrival', async (scope) => {
      const { java, node } = await both(scope, FAIR)
      const order: string[] = []
      await java.lock(VERY_LONG_MS)
      const waiters = []
      for (const [i, who] of ['java', 'node', 'java', 'node', 'node', 'java'].entries()) {
        const title = `${who} ${i}`
        waiters.push(who === 'java' ? javaTurn(scope, title, order) : nodeTurn(node, title, order))
        await queued(scope, i + 1)
      }
      await java.unlock()
      await Promise.all(waiters)
      expect(order).toEqual(['java 0', 'node 1', 'java 2', 'node 3', 'node 4', 'java 5'])
      expect(await queueOf(scope).queue()).toEqual([])
    })

    fixture.test(
      'a Java waiter acquires the lock after the Node waiter ahead of it aborts',
      async (scope) => {
        const { java, node } = await both(scope, FAIR)
        await java.lock(VERY_LONG_MS)
        const abort = new AbortController()
        const first = trackSettled(node.acquire({ signal: abort.signal }))
        await queued(scope, 1)
        const second = trackSettled(javaLock(scope, FAIR, 'second').lock(VERY_LONG_MS))
        await queued(scope, 2)
        abort.abort(new Error('enough'))
        await expect(first.promise).rejects.toThrow('enough')
        await queued(scope, 1)
        await java.unlock()
        await second.promise
        expect(await queueOf(scope).queue()).toEqual([])
      },
    )

    fixture.test(
      'a Node waiter acquires the lock after the Java waiter ahead of it times out',
      async (scope) => {
        const { java, node } = await both(scope, FAIR)
        await java.lock(VERY_LONG_MS)
        const first = trackSettled(javaLock(scope, FAIR, 'first').tryLock(3_000, VERY_LONG_MS))
        await queued(scope, 1)
        const second = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS }))
        await queued(scope, 2)
        expect(await first.promise).toBe(false)
        await queued(scope, 1)
        await java.unlock()
        expect((await second.promise).held).toBe(true)
      },
    )

    fixture.test(
      'Node acquires the lock after the queue entry of a killed Java waiter expires',
      async (scope) => {
        const { java, node } = await both(scope, FAIR)
        const other = await scope.otherJava()
        await java.lock(3_000)
        const doomed = trackSettled(
          new JavaLock(other.thread('doomed'), FAIR.reference(scope.name)).tryLock(1_500, VERY_LONG_MS),
        )
        doomed.promise.catch(() => undefined)
        await queued(scope, 1)
        await other.kill()
        const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
        expect(lease.held).toBe(true)
        expect(await queueOf(scope).queue()).toEqual([])
      },
    )

    // Older versions drop their own waiters too.
    if (fixture.since('4.9.0'))
      fixture.test('a Node waiter keeps its place behind Java waiters during a long hold', async (scope) => {
        const fairWaitMs = 6_000
        const other = await scope.otherJava({ fairWaitMs })
        const node = (await scope.holdfast({ fairLockWaitTimeout: fairWaitMs })).fairLock(scope.name)
        const lease = await node.acquire()
        const order: string[] = []
        const javaTurnOf = async (title: string): Promise<void> => {
          const lock = new JavaLock(other.thread(title), FAIR.reference(scope.name))
          await lock.lock(VERY_LONG_MS)
          order.push(title)
          await lock.unlock()
        }
        const titles = ['java 0', 'java 1', 'java 2', 'node', 'java 4']
        const waiters = []
        for (const title of titles) {
          waiters.push(title === 'node' ? nodeTurn(node, title, order) : javaTurnOf(title))
          await queued(scope, waiters.length)
        }
        await sleep(WATCHDOG_MS + fairWaitMs + 1_000)
        await lease.release()
        await Promise.all(waiters)
        expect(order).toEqual(titles)
      })

    fixture.test("Java's tryLock without a wait time fails and does not join the queue", async (scope) => {
      const { java, node } = await both(scope, FAIR)
      await java.lock(VERY_LONG_MS)
      const waiting = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS }))
      await queued(scope, 1)
      expect(await javaLock(scope, FAIR, 'hasty').tryLock()).toBe(false)
      expect(await queueOf(scope).queue()).toHaveLength(1)
      await java.unlock()
      await waiting.promise
    })
  })
}

function queueOf({ connection, name }: TestScope): PeerFairLock {
  return new PeerFairLock(connection, name, { owner: 'nobody:1' })
}

async function queued(scope: TestScope, count: number): Promise<void> {
  await eventually(
    async () => (await queueOf(scope).queue()).length === count,
    `the queue has ${count} waiters`,
  )
}

async function javaTurn(scope: TestScope, title: string, order: string[]): Promise<void> {
  const lock = javaLock(scope, FAIR, title)
  await lock.lock(VERY_LONG_MS)
  order.push(title)
  await lock.unlock()
}

async function nodeTurn(lock: ExclusiveLock, title: string, order: string[]): Promise<void> {
  await lock.using({ leaseTime: VERY_LONG_MS }, () => order.push(title))
}
