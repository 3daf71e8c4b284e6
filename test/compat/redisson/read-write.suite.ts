/** The read-write lock, between Java and Node. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { describe, expect } from 'vitest'
import type { ReadWriteLock } from '../../../src/index.js'
import { eventually } from '../../support/eventually.js'
import { exclusiveSuite, type LockKind } from './exclusive.suite.js'
import { expectSafeContention } from './support/contention.js'
import { JavaLock, reference } from './support/java-objects.js'
import { trackSettled } from './support/pending.js'
import {
  VERY_LONG_MS,
  ITERATION_FACTOR,
  WATCHDOG_MS,
  type TestScope,
  type RedissonFixture,
} from './support/fixture.js'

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

/** Declares the tests of the read-write lock. */
export function readWriteSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, WRITE)
  describe('ReadWriteLock and getReadWriteLock, both sides of it', () => {
    sharedReads(fixture)
    wakeUps(fixture)
    handOffs(fixture)
    downgrades(fixture)
    renewals(fixture)
    fixture.test('readers and writers of Java and Node: no writer meets anybody', async (scope) => {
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
    })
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
    'Java and Node read at once; no writer of either gets in before the last one is gone',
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

  fixture.test("Node's reader leaves first: Java's holds on, with its own time", async (scope) => {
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
  })

  fixture.test("Java's reader leaves first: Node's holds on, with its own time", async (scope) => {
    const { node, read } = await sides(scope)
    const lease = await node.read.acquire({ leaseTime: 60_000 })
    await read.lock(VERY_LONG_MS)
    await read.unlock()
    expect(await scope.ttl()).toSatisfy((ms: number) => ms > 0 && ms <= 60_000)
    expect(await node.read.isHeldBy(lease.owner)).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await scope.ttl()).toBe(-2)
  })

  fixture.test('readers inside twice on either side', async (scope) => {
    const { node, read } = await sides(scope)
    const { write } = javaSides(scope, 'writer')
    await read.lock(60_000)
    await read.lock(60_000)
    await node.read.using(() =>
      node.read.using(async () => {
        await read.unlock()
        await read.unlock()
        expect(await write.tryLock()).toBe(false)
      }),
    )
    expect(await write.tryLock()).toBe(true)
  })
}

function wakeUps(fixture: RedissonFixture): void {
  fixture.test("Node's writer hears when Java's last reader leaves", async (scope) => {
    const { node, read } = await sides(scope)
    await read.lock(VERY_LONG_MS)
    const waiting = trackSettled(node.write.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, channelOf(scope))
    expect(waiting.settled).toBe(false)
    await read.unlock()
    expect(await (await waiting.promise).release()).toBe('released')
  })

  fixture.test("Java's writer hears when Node's last reader leaves", async (scope) => {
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

  fixture.test("all readers of Node hear Java's writer leave", async (scope) => {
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

  fixture.test("all readers of Java hear Node's writer leave", async (scope) => {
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
    fixture.test(`${side}: whenever Node's write ends, Java's waiter hears it`, async (scope) => {
      const { node } = await sides(scope)
      const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, side))
      for (let i = 0; i < 300 * ITERATION_FACTOR; i++) {
        const lease = await node.write.acquire({ leaseTime: VERY_LONG_MS })
        const waiting = trackSettled(java.lock(VERY_LONG_MS).then(() => java.unlock()))
        // Java is just about to sleep, or not quite yet.
        await busyFor(Math.random() * 3)
        await lease.release()
        await Promise.race([
          waiting.promise,
          eventually(() => waiting.settled, `Java hears of the end of write ${i}`),
        ])
      }
    })
  }
}

/** Shorter than a timer can be. */
async function busyFor(ms: number): Promise<void> {
  const endMs = performance.now() + ms
  while (performance.now() < endMs) await nextTurn()
}

function downgrades(fixture: RedissonFixture): void {
  fixture.test(
    "Node goes from writing to reading: Java's readers hear it and join, its writers do not",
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
    "Java goes from writing to reading: Node's readers join, its writers do not",
    async (scope) => {
      const { node, read, write } = await sides(scope)
      await write.lock(VERY_LONG_MS)
      await read.lock(VERY_LONG_MS)
      // Java tells nobody.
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
  fixture.test("Java's watchdog cuts the time of all readers; Node's lease outlives it", async (scope) => {
    const node = (await scope.holdfast()).readWriteLock(scope.name)
    const java = await scope.otherJava()
    const lease = await node.read.acquire({ leaseTime: 60_000 })
    await new JavaLock(java.thread('reader'), reference('getReadWriteLock', scope.name, 'readLock')).lock()
    await eventually(async () => (await scope.ttl()) <= WATCHDOG_MS, "Java's renewal has cut the TTL")
    await java.kill()
    await sleep(1.5 * WATCHDOG_MS)
    expect(await javaSides(scope).write.tryLock()).toBe(false)
    expect(lease.held).toBe(true)
    expect(await node.read.isHeldBy(lease.owner)).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await javaSides(scope).write.tryLock()).toBe(true)
  })

  fixture.test('readers of both under their watchdogs', async (scope) => {
    const { node, read } = await sides(scope)
    await read.lock()
    const lease = await node.read.acquire()
    await sleep(1.6 * WATCHDOG_MS)
    expect(await read.isHeldByCurrentThread()).toBe(true)
    expect(await node.write.tryAcquire()).toBeNull()
    expect([lease.held, await lease.release()]).toEqual([true, 'released'])
    await read.unlock()
  })

  fixture.test("Node's force on the readers takes Java's hold, and Java's takes Node's", async (scope) => {
    const { node, read } = await sides(scope)
    await read.lock()
    expect(await node.read.forceRelease()).toBe(true)
    expect(await read.isHeldByCurrentThread()).toBe(false)
    const lease = await node.read.acquire()
    expect(await read.forceUnlock()).toBe(true)
    await eventually(() => lease.signal.aborted, 'the loss is seen')
    expect(await lease.release()).toBe('stolen')
  })
}
