/**
 * Checks that real Redisson and the imitation in ../imitation produce the same keys, TTLs and messages at every
 * step. Tests that use the imitation rely on this equivalence.
 */
import { describe, expect } from 'vitest'
import { PeerLatch } from '../imitation/count-down-latch.ts'
import { PeerFairLock } from '../imitation/fair-lock.ts'
import { PeerFencedLock, PeerLock, PeerNonReentrantLock, PeerSpinLock } from '../imitation/lock.ts'
import { PeerPermits } from '../imitation/permit-semaphore.ts'
import { PeerReadWriteLock } from '../imitation/read-write-lock.ts'
import { PeerSemaphore } from '../imitation/semaphore.ts'
import { dump, Recorder, type Step } from '../imitation/snapshot.ts'
import { NO_LEASE } from '../imitation/wire.ts'
import { eventually } from '../../support/eventually.ts'
import {
  JavaLatch,
  JavaLock,
  JavaPermits,
  JavaSemaphore,
  multiReference,
  reference,
} from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.ts'

const OWNER = 'e6f1c3a2-58d4-4c7b-9a83-6b0f0d2c7d11:91'
const LEASE_MS = 60_000
/** TTLs and scores depend on timing, so they are compared in steps of this size. */
const TIME_TOLERANCE_MS = 20_000

/** Equivalent sequences of operations for Redisson (`java`) and the imitation (`peer`). */
interface StepSequences {
  readonly java: readonly (() => Promise<unknown>)[]
  readonly peer: readonly (() => Promise<unknown>)[]
}

export function wireSuite(fixture: RedissonFixture): void {
  describe('the Redis layout of real Redisson', () => {
    locks(fixture)
    readWrite(fixture)
    synchronizers(fixture)
    permits(fixture)
    fair(fixture)
    renewals(fixture)
  })
}

function locks(fixture: RedissonFixture): void {
  const kinds = [
    { factory: 'getLock', since: '3.0.0', Peer: PeerLock },
    { factory: 'getNonReentrantLock', since: '4.4.0', Peer: PeerNonReentrantLock },
    { factory: 'getSpinLock', since: '3.15.0', Peer: PeerSpinLock },
    { factory: 'getFencedLock', since: '3.19.0', Peer: PeerFencedLock },
  ].filter(({ since }) => fixture.since(since))
  for (const { factory, Peer } of kinds) {
    const again = factory === 'getNonReentrantLock' ? 0 : 1
    fixture.test(
      `${factory} matches the imitation on lock, re-entry where allowed, unlock and forceUnlock`,
      async (scope) => {
        const java = new JavaLock(scope.thread(), reference(factory, nameFor(scope, 'java')))
        const peer = new Peer(scope.connection, nameFor(scope, 'peer'), OWNER)
        const repeat = <T>(step: T): T[] => Array.from({ length: again }, () => step)
        await expectSameTrace(scope, {
          java: [
            () => java.lock(LEASE_MS),
            ...repeat(() => java.lock(LEASE_MS)),
            ...repeat(() => java.unlock()),
            () => java.unlock(),
            () => java.lock(LEASE_MS),
            () => java.forceUnlock(),
          ],
          peer: [
            () => peer.tryAcquire(LEASE_MS),
            ...repeat(() => peer.tryAcquire(LEASE_MS)),
            ...repeat(() => peer.unlock('1', { leaseMs: LEASE_MS })),
            () => peer.unlock('2'),
            () => peer.tryAcquire(LEASE_MS),
            () => peer.forceUnlock(),
          ],
        })
      },
    )
  }

  fixture.test('getMultiLock stores each member as an ordinary lock', async (scope) => {
    const [name, other] = [nameFor(scope, 'java'), `${nameFor(scope, 'java')}:2`]
    const members = [name, other].map((member) => reference('getLock', member))
    const java = new JavaLock(scope.thread(), multiReference(members))
    const peers = ['', ':2'].map((end) => new PeerLock(scope.connection, nameFor(scope, 'peer') + end, OWNER))
    await expectSameTrace(scope, {
      java: [() => java.tryLock(0, LEASE_MS), () => java.unlock()],
      peer: [
        () => Promise.all(peers.map((peer) => peer.tryAcquire(LEASE_MS))),
        () => Promise.all(peers.map((peer, i) => peer.unlock(String(i)))),
      ],
    })
  })
}

function readWrite(fixture: RedissonFixture): void {
  fixture.test(
    'getReadWriteLock matches the imitation on write, nested read, downgrade, unlock and forceUnlock',
    async (scope) => {
      const [name, thread] = [nameFor(scope, 'java'), scope.thread()]
      const read = new JavaLock(thread, reference('getReadWriteLock', name, 'readLock'))
      const write = new JavaLock(thread, reference('getReadWriteLock', name, 'writeLock'))
      const peer = new PeerReadWriteLock(scope.connection, nameFor(scope, 'peer'), OWNER)
      await expectSameTrace(scope, {
        java: [
          () => write.lock(LEASE_MS),
          () => read.lock(LEASE_MS),
          () => write.unlock(),
          () => read.lock(2 * LEASE_MS),
          () => read.unlock(),
          () => read.unlock(),
          () => write.lock(LEASE_MS),
          () => read.forceUnlock(),
          () => write.forceUnlock(),
          () => read.lock(LEASE_MS),
          () => read.forceUnlock(),
        ],
        peer: [
          () => peer.write(LEASE_MS),
          () => peer.read(LEASE_MS),
          () => peer.unlockWrite('1'),
          () => peer.read(2 * LEASE_MS),
          () => peer.unlockRead('2'),
          () => peer.unlockRead('3'),
          () => peer.write(LEASE_MS),
          () => peer.forceUnlock('read'),
          () => peer.forceUnlock('write'),
          () => peer.read(LEASE_MS),
          () => peer.forceUnlock('read'),
        ],
      })
    },
  )

  fixture.test('getReadWriteLock adds the lease of a nested write lock to the TTL', async (scope) => {
    const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, 'writeLock'))
    await java.lock(LEASE_MS)
    await java.lock(LEASE_MS)
    expect(await scope.ttl()).toBeGreaterThan(1.5 * LEASE_MS)
    await java.unlock()
    expect(await scope.ttl()).toBeLessThanOrEqual(LEASE_MS)
  })
}

function synchronizers(fixture: RedissonFixture): void {
  fixture.test(
    'getSemaphore matches the imitation on set, acquire, release, add, drain and delete',
    async (scope) => {
      const java = new JavaSemaphore(scope.thread(), reference('getSemaphore', nameFor(scope, 'java')))
      const peer = new PeerSemaphore(scope.connection, nameFor(scope, 'peer'))
      await expectSameTrace(scope, {
        java: [
          () => java.trySetPermits(3),
          () => java.tryAcquire(2),
          () => java.tryAcquire(2),
          () => java.release(2),
          () => java.addPermits(-1),
          () => java.addPermits(4),
          () => java.drainPermits(),
          () => java.release(),
          () => java.trySetPermits(3),
          () => java.delete(),
          () => java.release(),
        ],
        peer: [
          () => peer.trySet(3),
          () => peer.tryAcquire(2),
          () => peer.tryAcquire(2),
          () => peer.release(2),
          () => peer.add(-1),
          () => peer.add(4),
          () => peer.drain(),
          () => peer.release(),
          () => peer.trySet(3),
          () => peer.delete(),
          () => peer.release(),
        ],
      })
    },
  )

  fixture.test('getCountDownLatch matches the imitation on set, countDown and delete', async (scope) => {
    const java = new JavaLatch(scope.thread(), reference('getCountDownLatch', nameFor(scope, 'java')))
    const peer = new PeerLatch(scope.connection, nameFor(scope, 'peer'))
    await expectSameTrace(scope, {
      java: [
        () => java.countDown(),
        () => java.trySetCount(2),
        () => java.trySetCount(3),
        () => java.countDown(),
        () => java.countDown(),
        () => java.trySetCount(1),
        () => java.delete(),
        () => java.delete(),
      ],
      peer: [
        () => peer.countDown(),
        () => peer.trySetCount(2),
        () => peer.trySetCount(3),
        () => peer.countDown(),
        () => peer.countDown(),
        () => peer.trySetCount(1),
        () => peer.delete(),
        () => peer.delete(),
      ],
    })
  })
}

function permits(fixture: RedissonFixture): void {
  fixture.test(
    'getPermitExpirableSemaphore matches the imitation on set, acquire, lease update, release and add',
    async (scope) => {
      const java = new JavaPermits(
        scope.thread(),
        reference('getPermitExpirableSemaphore', nameFor(scope, 'java')),
      )
      const peer = new PeerPermits(scope.connection, nameFor(scope, 'peer'))
      // setPermits exists since Redisson 3.19.1, and releasing several ids since 3.23.4.
      const newer = <T>(step: T): T[] => (fixture.since('3.23.4') ? [step] : [])
      const ids: { java: string[]; peer: string[] } = { java: [], peer: [] }
      const fromJava = async (leaseMs?: number) => void ids.java.push(await java.acquire(leaseMs))
      const fromPeer = async (leaseMs?: number) => {
        const { ids: taken } = await peer.tryAcquire(leaseMs === undefined ? {} : { leaseMs })
        ids.peer.push(...(taken ?? []))
      }
      await expectSameTrace(scope, {
        java: [
          () => java.trySetPermits(3),
          () => fromJava(),
          () => fromJava(LEASE_MS),
          () => java.updateLeaseTime(ids.java[1] ?? '', 2 * LEASE_MS),
          () => java.tryRelease(ids.java[0] ?? ''),
          () => java.tryRelease(ids.java[0] ?? ''),
          () => java.addPermits(-1),
          () => java.addPermits(2),
          ...newer(() => java.setPermits(5)),
          ...newer(() => java.tryReleaseAll(ids.java.slice(1))),
        ],
        peer: [
          () => peer.trySet(3),
          () => fromPeer(),
          () => fromPeer(LEASE_MS),
          () => peer.updateLease(ids.peer[1] ?? '', 2 * LEASE_MS),
          () => peer.tryRelease(ids.peer[0] ?? ''),
          () => peer.tryRelease(ids.peer[0] ?? ''),
          () => peer.add(-1),
          () => peer.add(2),
          ...newer(() => peer.set(5)),
          ...newer(() => peer.tryReleaseAll(ids.peer.slice(1))),
        ],
      })
    },
  )
}

function fair(fixture: RedissonFixture): void {
  fixture.test(
    "getFairLock grants to the head of the queue and brings the next waiter's deadline forward",
    async (scope) => {
      const ref = reference('getFairLock', scope.name)
      const [holder, first, second] = ['holder', 'first', 'second'].map(
        (title) => new JavaLock(scope.thread(title), ref),
      ) as [JavaLock, JavaLock, JavaLock]
      const view = new PeerFairLock(scope.connection, scope.name, { owner: OWNER })
      await holder.lock(VERY_LONG_MS)
      const before = Date.now()
      const inFirst = trackSettled(first.lock(VERY_LONG_MS))
      await eventually(async () => (await view.queue()).length === 1, 'the first waiter is queued')
      const inSecond = trackSettled(second.lock(VERY_LONG_MS))
      await eventually(async () => (await view.queue()).length === 2, 'the second waiter is queued')
      const owners = await view.queue()
      const [one, two] = await Promise.all(owners.map((owner) => view.deadlineOf(owner)))
      // The first deadline is now + wait time + remaining lease. The second is one wait time later.
      const earliest = before + 300_000 + (await scope.ttl())
      expect(one).toSatisfy((ms: number) => ms >= earliest && ms <= earliest + VERY_LONG_MS)
      expect(Number(two) - Number(one)).toBe(300_000)
      await holder.unlock()
      await inFirst.promise
      expect(owners[0]).toBe(await first.thread.owner())
      expect(await view.queue()).toEqual(owners.slice(1))
      expect(await view.deadlineOf(owners[1] ?? '')).toBe(Number(two) - 300_000)
      await first.unlock()
      await inSecond.promise
      await second.unlock()
      const left = Object.keys(await dump(scope.connection, scope.name))
      // Some Redisson versions let unlock latches expire instead of deleting them.
      expect(left.filter((key) => !key.startsWith('redisson_unlock_latch'))).toEqual([])
    },
  )
}

function renewals(fixture: RedissonFixture): void {
  fixture.test(
    "a Java reader's renewal shortens the lock's TTL before 4.9.0, and other readers' holds before 4.4.0",
    async (scope) => {
      const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, 'readLock'))
      const other = new PeerReadWriteLock(scope.connection, scope.name, OWNER)
      await other.read(VERY_LONG_MS)
      await java.lock()
      const owner = await java.thread.owner()
      const mine = other.holdKey(1, owner)
      const theirs = other.holdKey(1)
      let renewed = false
      let last = await scope.ttl(mine)
      await eventually(async () => {
        const ttl = await scope.ttl(mine)
        renewed ||= ttl > last
        last = ttl
        return renewed
      }, "Java's hold is renewed")
      // Older versions reduce every reader's hold to their own watchdog timeout.
      if (fixture.since('4.4.0')) expect(await scope.ttl(theirs)).toBeGreaterThan(VERY_LONG_MS / 2)
      else expect(await scope.ttl(theirs)).toBeLessThanOrEqual(WATCHDOG_MS)
      if (fixture.since('4.9.0')) expect(await scope.ttl()).toBeGreaterThan(VERY_LONG_MS / 2)
      else expect(await scope.ttl()).toBeLessThanOrEqual(WATCHDOG_MS)
      await java.unlock()
    },
  )

  fixture.test("a Java writer's renewal raises the lock's TTL", async (scope) => {
    const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, 'writeLock'))
    await java.lock()
    let last = await scope.ttl()
    await eventually(async () => {
      const [before, now] = [last, await scope.ttl()]
      last = now
      return now > before
    }, 'the TTL is raised')
    await java.unlock()
  })
}

function nameFor(scope: TestScope, side: 'java' | 'peer'): string {
  return `${scope.name}:${side}`
}

async function expectSameTrace(scope: TestScope, { java, peer }: StepSequences): Promise<void> {
  const startedAt = Date.now()
  const sides = [
    { steps: java, name: nameFor(scope, 'java'), owner: await scope.thread().owner() },
    { steps: peer, name: nameFor(scope, 'peer'), owner: OWNER },
  ]
  const traces = sides.map(async ({ steps, name, owner }) => {
    const recorder = await Recorder.on(scope.connection, name)
    scope.onCleanup(() => {
      recorder.close()
    })
    const trace: unknown[] = []
    for (const step of steps) trace.push(normalize(await recorder.act(step), { name, owner, startedAt }))
    return trace
  })
  const [inJava, inPeer] = await Promise.all(traces)
  expect(inPeer).toEqual(inJava)
}

interface Side {
  readonly name: string
  readonly owner: string
  /** When the sequence started, in epoch ms on the client's clock. */
  readonly startedAt: number
}

/** Removes from a snapshot everything that varies between runs. */
function normalize({ keys, messages }: Step<unknown>, { name, owner, startedAt }: Side): unknown {
  const stored = Object.entries(keys)
    // Unlock latches are deleted shortly after the reply.
    .filter(([key]) => !key.startsWith('redisson_unlock_latch'))
    .map(([key, { type, value, ttl }]) => ({
      key,
      type,
      value: type === 'zset' ? leases(value, startedAt) : value,
      ttl: ttl === 'none' ? ttl : Math.ceil(ttl / TIME_TOLERANCE_MS),
    }))
    .sort((one, other) => (one.key < other.key ? -1 : 1))
  // Some versions release the members of a multi-lock concurrently.
  const published = [...messages].sort((one, other) => one.channel.localeCompare(other.channel))
  const json = JSON.stringify({ stored, published })
  return JSON.parse(json.replaceAll(name, 'n').replaceAll(owner, 'OWNER')) as unknown
}

/** Returns the rounded lease times of the permits, without their random ids. */
function leases(scores: unknown, startedAt: number): readonly unknown[] {
  const expiries = Object.values(scores as Record<string, number>)
  const roughly = (ms: number) => Math.round((ms - startedAt) / TIME_TOLERANCE_MS)
  return expiries.map((ms) => (ms === Number(NO_LEASE) ? 'none' : roughly(ms))).sort()
}
