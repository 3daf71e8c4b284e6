/** Tests a read/write lock shared by Redisson (Java) and Holdfast (Node). */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import type { ReadWriteLock } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { exclusiveSuite, type LockKind } from './exclusive.suite.ts'
import { expectSafeContention } from './support/contention.ts'
import { JavaLock, reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import {
  VERY_LONG_MS,
  ITERATION_FACTOR,
  WATCHDOG_MS,
  type TestScope,
  type RedissonFixture,
} from './support/fixture.ts'

const WRITE: LockKind = {
  title: 'ReadWriteLock.write and writeLock',
  since: '3.0.0',
  reference: (name) => reference('getReadWriteLock', name, 'writeLock'),
  node: (holdfast, name) => holdfast.readWriteLock(name).write,
  channel: (name) => `redisson_rwlock:{${name}}`,
  reentrant: true,
}

interface Sides {
  readonly node: ReadWriteLock
  readonly read: JavaLock
  readonly write: JavaLock
}

export function readWriteSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, WRITE)
  describe('ReadWriteLock and getReadWriteLock', () => {
    sharedReads(fixture)
    wakeUps(fixture)
    handOffs(fixture)
    downgrades(fixture)
    renewals(fixture)
    fixture.test(
      'under contention from Java and Node, a writer never overlaps another holder',
      async (scope) => {
        const { node } = await sides(scope)
        const [readLock, writeLock] = (['readLock', 'writeLock'] as const).map((part) =>
          reference('getReadWriteLock', scope.name, part),
        )
        await expectSafeContention(scope, {
          java: [
            { reference: readLock ?? '', kind: 'shared' },
            { reference: writeLock ?? '', kind: 'alone' },
          ],
          node: [
            { enter: () => node.read.acquire(), kind: 'shared' },
            { enter: () => node.write.acquire(), kind: 'alone' },
          ],
        })
      },
    )
  })
}

async function sides(scope: TestScope, thread?: string): Promise<Sides> {
  return { node: (await scope.holdfast()).readWriteLock(scope.name), ...javaSides(scope, thread) }
}

function javaSides(scope: TestScope, thread?: string): { readonly read: JavaLock; readonly write: JavaLock } {
  const one = scope.thread(thread)
  return {
    read: new JavaLock(one, reference('getReadWriteLock', scope.name, 'readLock')),
    write: new JavaLock(one, reference('getReadWriteLock', scope.name, 'writeLock')),
  }
}

const channelOf = ({ name }: TestScope) => `redisson_rwlock:{${name}}`

function sharedReads(fixture: RedissonFixture): void {
  fixture.test(
    'Java and Node read concurrently, and writers are refused until the last reader releases',
    async (scope) => {
      const { node, read } = await sides(scope)
      const { write } = javaSides(scope, 'writer')
      await read.lock(60_000)
      const lease = await node.read.acquire({ leaseTime: 60_000 })
      expect(await node.write.tryAcquire()).toBeNull()
      expect(await write.tryLock()).toBe(false)
      expect([await read.isLocked(), await node.read.isLocked()]).toEqual([true, true])
      await read.unlock()
      expect(await write.tryLock()).toBe(false)
      expect(lease.held).toBe(true)
      expect(await lease.release()).toBe('released')
      expect(await write.tryLock()).toBe(true)
      expect(await node.read.tryAcquire()).toBeNull()
    },
  )

  fixture.test(
    "when Node's reader releases first, the TTL drops to the lease of Java's reader",
    async (scope) => {
      const { node, read } = await sides(scope)
      await read.lock(60_000)
      const lease = await node.read.acquire({ leaseTime: VERY_LONG_MS })
      expect(await scope.ttl()).toBeGreaterThan(VERY_LONG_MS / 2)
      await lease.release()
      expect(await scope.ttl()).toSatisfy((ms: number) => ms > 0 && ms <= 60_000)
      expect(await read.isHeldByCurrentThread()).toBe(true)
      expect(await node.write.tryAcquire()).toBeNull()
      await read.unlock()
      expect(await node.write.tryAcquire()).not.toBeNull()
    },
  )

  fixture.test(
    "when Java's reader releases first, the TTL drops to the lease of Node's reader",
    async (scope) => {
      const { node, read } = await sides(scope)
      const lease = await node.read.acquire({ leaseTime: 60_000 })
      await read.lock(VERY_LONG_MS)
      await read.unlock()
      expect(await scope.ttl()).toSatisfy((ms: number) => ms > 0 && ms <= 60_000)
      expect(await node.read.isHeldBy(lease.owner)).toBe(true)
      expect(await lease.release()).toBe('released')
      expect(await scope.ttl()).toBe(-2)
    },
  )

  fixture.test(
    'a writer is refused until all nested Java and Node read holds are released',
    async (scope) => {
      const { node, read } = await sides(scope)
      const { write } = javaSides(scope, 'writer')
      await read.lock(60_000)
      await read.lock(60_000)
      await node.read.using((within) =>
        node.read.using({ within }, async () => {
          await read.unlock()
          await read.unlock()
          expect(await write.tryLock()).toBe(false)
        }),
      )
      expect(await write.tryLock()).toBe(true)
    },
  )
}

function wakeUps(fixture: RedissonFixture): void {
  fixture.test("the release of Java's last reader wakes a Node writer", async (scope) => {
    const { node, read } = await sides(scope)
    await read.lock(VERY_LONG_MS)
    const waiting = trackSettled(node.write.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, channelOf(scope))
    expect(waiting.settled).toBe(false)
    await read.unlock()
    expect(await (await waiting.promise).release()).toBe('released')
  })

  fixture.test("the release of Node's last reader wakes a Java writer", async (scope) => {
    const { node, write } = await sides(scope)
    const leases = [
      await node.read.acquire({ leaseTime: VERY_LONG_MS }),
      await node.read.acquire({ leaseTime: VERY_LONG_MS }),
    ]
    const waiting = trackSettled(write.lock(VERY_LONG_MS))
    await write.thread.untilAsleep()
    await leases[0]?.release()
    await sleep(50)
    expect(waiting.settled).toBe(false)
    await leases[1]?.release()
    await waiting.promise
  })

  fixture.test("the release of Java's writer wakes all Node readers", async (scope) => {
    const { node, write } = await sides(scope)
    await write.lock(VERY_LONG_MS)
    const waiting = [1, 2, 3].map(() =>
      trackSettled(node.read.acquire({ leaseTime: VERY_LONG_MS, pollInterval: VERY_LONG_MS })),
    )
    await scope.untilSubscribers(1, channelOf(scope))
    await write.unlock()
    const leases = await Promise.all(waiting.map(({ promise }) => promise))
    expect(leases.map(({ held }) => held)).toEqual([true, true, true])
  })

  fixture.test("the release of Node's writer wakes all Java readers", async (scope) => {
    const { node } = await sides(scope)
    const lease = await node.write.acquire({ leaseTime: VERY_LONG_MS })
    const readers = [1, 2, 3].map((i) => javaSides(scope, `reader-${i}`).read)
    const waiting = readers.map((read) => trackSettled(read.lock(VERY_LONG_MS)))
    for (const { thread } of readers) await thread.untilAsleep()
    expect(waiting.map(({ settled }) => settled)).toEqual([false, false, false])
    await lease.release()
    await Promise.all(waiting.map(({ promise }) => promise))
  })
}

function handOffs(fixture: RedissonFixture): void {
  for (const side of ['readLock', 'writeLock'] as const) {
    fixture.test(
      `a Java ${side} waiter never misses a concurrent release by Node's writer`,
      async (scope) => {
        const { node } = await sides(scope)
        const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, side))
        for (let i = 0; i < 300 * ITERATION_FACTOR; i++) {
          const lease = await node.write.acquire({ leaseTime: VERY_LONG_MS })
          const waiting = trackSettled(java.lock(VERY_LONG_MS).then(() => java.unlock()))
          // Release at a random point around the time at which Java starts to wait.
          await busyFor(Math.random() * 3)
          await lease.release()
          await Promise.race([
            waiting.promise,
            eventually(() => waiting.settled, `Java is woken by release ${i}`),
          ])
        }
      },
    )
  }
}

/** Busy-waits, because timers are too coarse for delays this short. */
async function busyFor(ms: number): Promise<void> {
  const endMs = performance.now() + ms
  while (performance.now() < endMs) await nextTurn()
}

function downgrades(fixture: RedissonFixture): void {
  fixture.test(
    "Node's downgrade from write to read wakes Java readers and still excludes Java writers",
    async (scope) => {
      const { node, read } = await sides(scope)
      const { write } = javaSides(scope, 'writer')
      const writing = await node.write.acquire({ leaseTime: VERY_LONG_MS })
      const reading = await writing.run(() => node.read.acquire({ leaseTime: VERY_LONG_MS }))
      const joining = trackSettled(read.lock(VERY_LONG_MS))
      await scope.untilSubscribers(1, channelOf(scope))
      await sleep(50)
      expect(joining.settled).toBe(false)
      expect(await writing.release()).toBe('released')
      await joining.promise
      expect(await write.tryLock()).toBe(false)
      expect(await reading.release()).toBe('released')
      await read.unlock()
      expect(await write.tryLock()).toBe(true)
    },
  )

  fixture.test(
    "Java's downgrade from write to read admits Node readers and still excludes Node writers",
    async (scope) => {
      const { node, read, write } = await sides(scope)
      await write.lock(VERY_LONG_MS)
      await read.lock(VERY_LONG_MS)
      // Redisson publishes no message on a downgrade, so the reader has to poll.
      const joining = trackSettled(node.read.acquire({ leaseTime: VERY_LONG_MS, pollInterval: 100 }))
      await scope.untilSubscribers(1, channelOf(scope))
      expect(joining.settled).toBe(false)
      await write.unlock()
      const lease = await joining.promise
      expect(await node.write.tryAcquire()).toBeNull()
      await read.unlock()
      expect(lease.held).toBe(true)
      expect(await lease.release()).toBe('released')
      expect(await scope.ttl()).toBe(-2)
    },
  )
}

function renewals(fixture: RedissonFixture): void {
  fixture.test("Node's read lease survives a Java reader that renews and then dies", async (scope) => {
    const node = (await scope.holdfast()).readWriteLock(scope.name)
    const java = await scope.otherJava()
    const lease = await node.read.acquire({ leaseTime: 60_000 })
    await new JavaLock(java.thread('reader'), reference('getReadWriteLock', scope.name, 'readLock')).lock()
    if (fixture.since('4.9.0')) await sleep(WATCHDOG_MS)
    else
      await eventually(async () => (await scope.ttl()) <= WATCHDOG_MS, "Java's renewal has shortened the TTL")
    await java.kill()
    await sleep(1.5 * WATCHDOG_MS)
    expect(await javaSides(scope).write.tryLock()).toBe(false)
    expect(lease.held).toBe(true)
    expect(await node.read.isHeldBy(lease.owner)).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await javaSides(scope).write.tryLock()).toBe(true)
  })

  fixture.test('the Java and Node watchdogs keep concurrent read holds alive', async (scope) => {
    const { node, read } = await sides(scope)
    await read.lock()
    const lease = await node.read.acquire()
    await sleep(1.6 * WATCHDOG_MS)
    expect(await read.isHeldByCurrentThread()).toBe(true)
    expect(await node.write.tryAcquire()).toBeNull()
    expect([lease.held, await lease.release()]).toEqual([true, 'released'])
    await read.unlock()
  })

  fixture.test(
    "a forced release of the read lock by Node removes Java's hold, and vice versa",
    async (scope) => {
      const { node, read } = await sides(scope)
      await read.lock()
      expect(await node.read.forceRelease()).toBe(true)
      expect(await read.isHeldByCurrentThread()).toBe(false)
      const lease = await node.read.acquire()
      expect(await read.forceUnlock()).toBe(true)
      await eventually(() => lease.signal.aborted, "the lease's signal is aborted")
      expect(await lease.release()).toBe('stolen')
    },
  )
}
