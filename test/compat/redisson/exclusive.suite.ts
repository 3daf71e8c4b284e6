/** Tests that apply to every exclusive lock shared by Redisson (Java) and Holdfast (Node). */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import type { CountingLock, ExclusiveLock, Holdfast, Lease } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaLock } from './support/java-objects.ts'
import { JavaError } from './support/java-peer.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

/** A Holdfast lock type and its Redisson counterpart. */
export interface LockKind {
  readonly title: string
  /** The first Redisson version that has this lock. */
  readonly since: string
  /** Returns the reference by which the Java peer finds the Redisson lock. */
  readonly reference: (name: string) => string
  readonly node: (holdfast: Holdfast, name: string) => ExclusiveLock
  /**
   * Returns the release channel (for a fair lock, the prefix of the waiters' channels). Undefined if the lock
   * publishes nothing.
   */
  readonly channel: ((name: string) => string) | undefined
  /**
   * Before this Redisson version, a waiter may miss a lease expiry and sleep until a release is published. Releasing
   * an expired lease also publishes one.
   */
  readonly seesExpirySince?: string
  readonly reentrant: boolean
}

/** Declares the shared tests for one lock type. */
export function exclusiveSuite(fixture: RedissonFixture, kind: LockKind): void {
  describe(kind.title, () => {
    if (!fixture.since(kind.since)) {
      unsupported(fixture, kind)
      return
    }
    refusals(fixture, kind)
    if (kind.channel !== undefined) wakeUps(fixture, kind, kind.channel)
    force(fixture, kind)
    expiry(fixture, kind)
    watchdogs(fixture, kind)
    fixture.test(
      'contending Java threads and Node callers never hold the lock at the same time',
      async (scope) => {
        const { node } = await both(scope, kind)
        await expectSafeContention(scope, {
          java: [{ reference: kind.reference(scope.name), kind: 'alone' }],
          node: [{ enter: () => node.acquire(), kind: 'alone' }],
        })
      },
    )
  })
}

/** Returns the test's lock as a Redisson object and as a Holdfast object. */
export async function both(
  scope: TestScope,
  kind: LockKind,
): Promise<{ readonly java: JavaLock; readonly node: ExclusiveLock }> {
  const holdfast = await scope.holdfast()
  return { java: javaLock(scope, kind), node: kind.node(holdfast, scope.name) }
}

/** Returns the test's lock as seen by one Java thread. */
export function javaLock(scope: TestScope, kind: LockKind, thread?: string): JavaLock {
  return new JavaLock(scope.thread(thread), kind.reference(scope.name))
}

function unsupported(fixture: RedissonFixture, kind: LockKind): void {
  fixture.test(`does not exist in Redisson before ${kind.since}`, async (scope) => {
    await expect(javaLock(scope, kind).isLocked()).rejects.toThrow(/lacks/)
  })
}

function refusals(fixture: RedissonFixture, kind: LockKind): void {
  fixture.test(
    'while Java holds the lock, Node cannot acquire it and sees its owner and TTL',
    async (scope) => {
      const { java, node } = await both(scope, kind)
      await java.lock(60_000)
      expect(await node.tryAcquire()).toBeNull()
      expect(await node.isLocked()).toBe(true)
      const owner = await java.thread.owner()
      expect(await node.isHeldBy(owner)).toBe(true)
      expect(await node.remainingTime()).toSatisfy((ms: number) => ms > 0 && ms <= 60_000)
      await java.unlock()
      expect(await node.isLocked()).toBe(false)
      expect(await (await node.acquire()).release()).toBe('released')
    },
  )

  fixture.test(
    "while Node holds the lock, Java's tryLock fails with and without a wait time",
    async (scope) => {
      const { java, node } = await both(scope, kind)
      const lease = await node.acquire({ leaseTime: 60_000 })
      expect(await java.tryLock()).toBe(false)
      expect(await java.tryLock(50, 1_000)).toBe(false)
      expect(await java.isLocked()).toBe(true)
      expect(await java.isHeldByCurrentThread()).toBe(false)
      expect(await java.holdCount()).toBe(0)
      expect(await java.remainTimeToLive()).toSatisfy((ms: number) => ms > 0 && ms <= 60_000)
      expect(await lease.release()).toBe('released')
      expect(await java.isLocked()).toBe(false)
      expect(await java.tryLock()).toBe(true)
    },
  )

  fixture.test("Java's unlock of a lock held by Node throws and leaves the lock held", async (scope) => {
    const { java, node } = await both(scope, kind)
    const lease = await node.acquire({ leaseTime: 60_000 })
    await expect(java.unlock()).rejects.toBeInstanceOf(JavaError)
    expect(await node.isHeldBy(lease.owner)).toBe(true)
    expect(await lease.release()).toBe('released')
  })

  if (kind.reentrant) reentry(fixture, kind)
}

function reentry(fixture: RedissonFixture, kind: LockKind): void {
  fixture.test(
    'a lock that Java acquired twice is free for Node only after the second unlock',
    async (scope) => {
      const { java, node } = await both(scope, kind)
      await java.lock(60_000)
      await java.lock(60_000)
      const owner = await java.thread.owner()
      expect(await (node as CountingLock).holdCount(owner)).toBe(2)
      await java.unlock()
      expect(await node.tryAcquire()).toBeNull()
      await java.unlock()
      expect(await node.tryAcquire()).not.toBeNull()
    },
  )

  fixture.test(
    'a lock that Node acquired twice is free for Java only after the outer release',
    async (scope) => {
      const { java, node } = await both(scope, kind)
      await node.using(async (within) => {
        await node.using({ within }, async () => {
          expect(await java.tryLock()).toBe(false)
        })
        expect(await java.tryLock()).toBe(false)
      })
      expect(await java.tryLock()).toBe(true)
    },
  )
}

function wakeUps(fixture: RedissonFixture, kind: LockKind, channel: NonNullable<LockKind['channel']>): void {
  fixture.test("Java's release wakes a Node waiter", async (scope) => {
    const { java, node } = await both(scope, kind)
    await java.lock(VERY_LONG_MS)
    const waiting = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
    await untilSubscribed(scope, channel(scope.name))
    expect(waiting.settled).toBe(false)
    await java.unlock()
    expect(await (await waiting.promise).release()).toBe('released')
  })

  fixture.test("Node's release wakes a Java waiter", async (scope) => {
    const { java, node } = await both(scope, kind)
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    const waiting = trackSettled(java.lock())
    await java.thread.untilAsleep()
    expect(waiting.settled).toBe(false)
    await lease.release()
    await waiting.promise
    expect(await java.isHeldByCurrentThread()).toBe(true)
    await java.unlock()
  })

  fixture.test("Java's tryLock with a wait time succeeds when Node releases the lock", async (scope) => {
    const { java, node } = await both(scope, kind)
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    const waiting = trackSettled(java.tryLock(VERY_LONG_MS, VERY_LONG_MS))
    await java.thread.untilAsleep()
    await lease.release()
    expect(await waiting.promise).toBe(true)
    expect(await java.remainTimeToLive()).toBeGreaterThan(VERY_LONG_MS / 2)
  })

  fixture.test('the lock is handed back and forth between Java and Node waiters', async (scope) => {
    const { java, node } = await both(scope, kind)
    for (let i = 0; i < 5; i++) {
      await java.lock(VERY_LONG_MS)
      const inNode = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS, pollInterval: VERY_LONG_MS }))
      await untilSubscribed(scope, channel(scope.name))
      await java.unlock()
      const lease = await inNode.promise
      const inJava = trackSettled(java.lock(VERY_LONG_MS))
      await java.thread.untilAsleep()
      expect(inJava.settled).toBe(false)
      await lease.release()
      await inJava.promise
      await java.unlock()
    }
  })
}

/** Waits until a channel whose name starts with `channel` has a subscriber. */
async function untilSubscribed({ connection }: TestScope, channel: string): Promise<void> {
  await eventually(async () => {
    const reply = await connection.command('PUBSUB', 'CHANNELS', `${channel}*`)
    return Array.isArray(reply) && reply.length > 0
  }, 'the waiter has subscribed')
}

function force(fixture: RedissonFixture, kind: LockKind): void {
  fixture.test(
    "Java's forceUnlock aborts Node's lease, whose release leaves the new holder alone",
    async (scope) => {
      const { java, node } = await both(scope, kind)
      const lease = await node.acquire()
      expect(await java.forceUnlock()).toBe(true)
      await java.lock(60_000)
      await eventually(() => lease.signal.aborted, 'the next renewal detects the loss')
      expect(lease.signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
      expect(lease.held).toBe(false)
      expect(await lease.release()).toBe('stolen')
      expect(await java.isHeldByCurrentThread()).toBe(true)
    },
  )

  fixture.test("Node's forceRelease removes Java's hold, and Java's unlock then throws", async (scope) => {
    const { java, node } = await both(scope, kind)
    await java.lock()
    expect(await node.forceRelease()).toBe(true)
    expect(await java.isHeldByCurrentThread()).toBe(false)
    const lease = await node.acquire({ leaseTime: 60_000 })
    await expect(java.unlock()).rejects.toMatchObject({ className: 'IllegalMonitorStateException' })
    expect(await node.isHeldBy(lease.owner)).toBe(true)
  })

  fixture.test('forceUnlock and forceRelease return false for a free lock', async (scope) => {
    const { java, node } = await both(scope, kind)
    expect(await java.forceUnlock()).toBe(false)
    expect(await node.forceRelease()).toBe(false)
  })
}

function expiry(fixture: RedissonFixture, kind: LockKind): void {
  const missesExpiry = kind.seesExpirySince !== undefined && !fixture.since(kind.seesExpirySince)
  fixture.test("a Node waiter acquires the lock when Java's lease expires", async (scope) => {
    const { java, node } = await both(scope, kind)
    await java.lock(600)
    const lease = await node.acquire({ waitTime: VERY_LONG_MS, leaseTime: 60_000 })
    await expect(java.unlock()).rejects.toBeInstanceOf(JavaError)
    expect(await lease.release()).toBe('released')
  })

  fixture.test("a Java waiter acquires the lock after Node's lease expires", async (scope) => {
    const { java, node } = await both(scope, kind)
    const lease = await node.acquire({ leaseTime: 600 })
    const { signal } = lease
    const waiting = java.lock(60_000)
    if (missesExpiry) {
      await eventually(() => !lease.held, 'the lease has expired')
      expect(await lease.release()).toBe('expired')
    }
    await waiting
    expect(lease.held).toBe(false)
    expect(await lease.release()).toBe('expired')
    await eventually(() => signal.aborted, "the lease's signal is aborted")
    expect(await java.isHeldByCurrentThread()).toBe(true)
  })
}

function watchdogs(fixture: RedissonFixture, kind: LockKind): void {
  fixture.test(
    'the Java and Node watchdogs each keep their own lock beyond the watchdog timeout',
    async (scope) => {
      const { java, node } = await both(scope, kind)
      await java.lock()
      const other = `${scope.name}:other`
      const lease = await kind.node(await scope.holdfast(), other).acquire()
      const lowest = await lowestTtls(scope, [scope.name, other], 1.6 * WATCHDOG_MS)
      expect(Math.min(...lowest)).toBeGreaterThan(0)
      expect(await node.tryAcquire()).toBeNull()
      expect(await java.isHeldByCurrentThread()).toBe(true)
      expect([lease.held, await lease.release()]).toEqual([true, 'released'])
      await java.unlock()
    },
  )

  fixture.test(
    "Java's watchdog stops renewing a lock that Java released and Node acquired",
    async (scope) => {
      const { java, node } = await both(scope, kind)
      await java.lock()
      await java.unlock()
      const lease = await node.acquire({ leaseTime: 60_000 })
      await sleep(0.8 * WATCHDOG_MS)
      // A renewal would reduce the TTL to the watchdog timeout.
      expect(await scope.ttl()).toBeGreaterThan(60_000 - 3 * WATCHDOG_MS)
      await lease.release()
    },
  )

  fixture.test(
    "Node's watchdog stops renewing a lock that Node released and Java acquired",
    async (scope) => {
      const { java, node } = await both(scope, kind)
      const lease: Lease = await node.acquire()
      await lease.release()
      await java.lock(1_500)
      await eventually(async () => !(await java.isLocked()), "Java's lease runs out")
      expect(await node.isLocked()).toBe(false)
    },
  )
}

/** Samples each key's TTL for `ms` and returns the minimum, which is 0 or less if the key disappeared. */
async function lowestTtls(scope: TestScope, keys: readonly string[], ms: number): Promise<readonly number[]> {
  const lowest = keys.map(() => Infinity)
  const until = performance.now() + ms
  while (performance.now() < until) {
    const seen = await Promise.all(keys.map((key) => scope.ttl(key)))
    seen.forEach((ttl, i) => (lowest[i] = Math.min(lowest[i] ?? 0, ttl)))
    await sleep(50)
  }
  return lowest
}
