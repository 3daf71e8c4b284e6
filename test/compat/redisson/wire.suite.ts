/**
 * Redisson itself, and the stand-in that is written from docs/protocol.md: step by step the same keys, times and
 * messages. So the golden tests, which use the stand-in, stand on Redisson.
 */
import { describe, expect } from 'vitest'
import { PeerLatch } from '../imitation/count-down-latch.js'
import { PeerFairLock } from '../imitation/fair-lock.js'
import { PeerFencedLock, PeerLock, PeerNonReentrantLock, PeerSpinLock } from '../imitation/lock.js'
import { PeerPermits } from '../imitation/permit-semaphore.js'
import { PeerReadWriteLock } from '../imitation/read-write-lock.js'
import { PeerSemaphore } from '../imitation/semaphore.js'
import { dump, Recorder, type Step } from '../imitation/snapshot.js'
import { NO_LEASE } from '../imitation/wire.js'
import { eventually } from '../../support/eventually.js'
import {
  JavaLatch,
  JavaLock,
  JavaPermits,
  JavaSemaphore,
  multiReference,
  reference,
} from './support/java-objects.js'
import { trackSettled } from './support/pending.js'
import { VERY_LONG_MS, WATCHDOG_MS, type TestScope, type RedissonFixture } from './support/fixture.js'

const OWNER = 'e6f1c3a2-58d4-4c7b-9a83-6b0f0d2c7d11:91'
const LEASE_MS = 60_000
/** Some TTLs are what is left of others, some scores are a clock's time plus a lease. */
const TIME_TOLERANCE_MS = 20_000

/** The same steps on both sides, in order. */
interface StepSequences {
  readonly java: readonly (() => Promise<unknown>)[]
  readonly peer: readonly (() => Promise<unknown>)[]
}

/** Declares the tests of all objects. */
export function wireSuite(fixture: RedissonFixture): void {
  describe('Redisson and its stand-in', () => {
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
    fixture.test(`${factory}: in, in again, out, out, by force`, async (scope) => {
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
    })
  }

  fixture.test('getMultiLock: every member as if locked alone', async (scope) => {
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
  fixture.test('getReadWriteLock: write, read inside, downgrade, out; by force', async (scope) => {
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
  })

  fixture.test('getReadWriteLock: write leases add up', async (scope) => {
    const java = new JavaLock(scope.thread(), reference('getReadWriteLock', scope.name, 'writeLock'))
    await java.lock(LEASE_MS)
    await java.lock(LEASE_MS)
    expect(await scope.ttl()).toBeGreaterThan(1.5 * LEASE_MS)
    await java.unlock()
    expect(await scope.ttl()).toBeLessThanOrEqual(LEASE_MS)
  })
}

function synchronizers(fixture: RedissonFixture): void {
  fixture.test('getSemaphore: set, taken, given back, added, drained', async (scope) => {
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
  })

  fixture.test('getCountDownLatch: set, counted down, deleted', async (scope) => {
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
    'getPermitExpirableSemaphore: set, taken, lengthened, given back, total changed',
    async (scope) => {
      const java = new JavaPermits(
        scope.thread(),
        reference('getPermitExpirableSemaphore', nameFor(scope, 'java')),
      )
      const peer = new PeerPermits(scope.connection, nameFor(scope, 'peer'))
      // Changing the total came with 3.19.1, several ids at once with 3.23.4.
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
  fixture.test('getFairLock: two wait; the head is told, enters, and the other moves up', async (scope) => {
    const ref = reference('getFairLock', scope.name)
    const [holder, first, second] = ['holder', 'first', 'second'].map(
      (title) => new JavaLock(scope.thread(title), ref),
    ) as [JavaLock, JavaLock, JavaLock]
    const view = new PeerFairLock(scope.connection, scope.name, { owner: OWNER })
    await holder.lock(VERY_LONG_MS)
    const before = Date.now()
    const inFirst = trackSettled(first.lock(VERY_LONG_MS))
    await eventually(async () => (await view.queue()).length === 1, 'the first one queues')
    const inSecond = trackSettled(second.lock(VERY_LONG_MS))
    await eventually(async () => (await view.queue()).length === 2, 'the second one queues')
    const owners = await view.queue()
    const [one, two] = await Promise.all(owners.map((owner) => view.deadlineOf(owner)))
    // now + wait + what is left of the lease; behind it: one more wait.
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
    // Some versions leave these to their TTL.
    expect(left.filter((key) => !key.startsWith('redisson_unlock_latch'))).toEqual([])
  })
}

function renewals(fixture: RedissonFixture): void {
  fixture.test("a Java reader's renewal, and the holds of other owners", async (scope) => {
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
    // Older ones cut everybody's holds down to their own watchdog's time-out.
    if (fixture.since('4.4.0')) expect(await scope.ttl(theirs)).toBeGreaterThan(VERY_LONG_MS / 2)
    else expect(await scope.ttl(theirs)).toBeLessThanOrEqual(WATCHDOG_MS)
    // The key of the lock is cut down by all.
    expect(await scope.ttl()).toBeLessThanOrEqual(WATCHDOG_MS)
    await java.unlock()
  })

  fixture.test('a Java writer is renewed like a plain lock', async (scope) => {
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
  /** Epoch ms of the client. */
  readonly startedAt: number
}

/** What was left behind, without what differs from run to run. */
function normalize({ keys, messages }: Step<unknown>, { name, owner, startedAt }: Side): unknown {
  const stored = Object.entries(keys)
    // Gone a moment after the answer.
    .filter(([key]) => !key.startsWith('redisson_unlock_latch'))
    .map(([key, { type, value, ttl }]) => ({
      key,
      type,
      value: type === 'zset' ? leases(value, startedAt) : value,
      ttl: ttl === 'none' ? ttl : Math.ceil(ttl / TIME_TOLERANCE_MS),
    }))
    .sort((one, other) => (one.key < other.key ? -1 : 1))
  // Some versions release the members of a multi-lock side by side.
  const published = [...messages].sort((one, other) => one.channel.localeCompare(other.channel))
  const json = JSON.stringify({ stored, published })
  return JSON.parse(json.replaceAll(name, 'n').replaceAll(owner, 'OWNER')) as unknown
}

/** Leases of permits; which ids they have is left to chance. */
function leases(scores: unknown, startedAt: number): readonly unknown[] {
  const expiries = Object.values(scores as Record<string, number>)
  const roughly = (ms: number) => Math.round((ms - startedAt) / TIME_TOLERANCE_MS)
  return expiries.map((ms) => (ms === Number(NO_LEASE) ? 'none' : roughly(ms))).sort()
}
