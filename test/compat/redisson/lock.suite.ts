/** Tests reentrant and non-reentrant locks shared by Redisson (Java) and Holdfast (Node). */
import { describe, expect } from 'vitest'
import { CriticalSection } from '../../faults/databases/critical-section.ts'
import { eventually } from '../../support/eventually.ts'
import { waitlistInKey } from '../../support/fleet.ts'
import { exclusiveSuite, both, javaLock, type LockKind } from './exclusive.suite.ts'
import { JavaLock, reference } from './support/java-objects.ts'
import { JavaError } from './support/java-peer.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, WATCHDOG_MS, type RedissonFixture } from './support/fixture.ts'

const LOCK: LockKind = {
  title: 'Lock and getLock',
  since: '3.0.0',
  reference: (name) => reference('getLock', name),
  node: (holdfast, name) => holdfast.lock(name),
  channel: (name) => `redisson_lock__channel:{${name}}`,
  reentrant: true,
}

const NON_REENTRANT: LockKind = {
  ...LOCK,
  title: 'non-reentrant Lock and getNonReentrantLock',
  since: '4.4.0',
  reference: (name) => reference('getNonReentrantLock', name),
  node: (holdfast, name) => holdfast.lock(name, { reentrant: false }),
  reentrant: false,
}

const channel = (name: string) => `redisson_lock__channel:{${name}}`

export function lockSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, LOCK)
  exclusiveSuite(fixture, NON_REENTRANT)
  describe('Lock and getLock: messages, interruptions and names', () => {
    messages(fixture)
    detaching(fixture)
    turns(fixture)
    interruptions(fixture)
    names(fixture)
    if (fixture.since('4.4.0')) withoutReentry(fixture)
  })
}

function turns(fixture: RedissonFixture): void {
  fixture.test(
    'Java threads and a queue of Node instances all keep getting exclusive turns',
    async (scope) => {
      const fleet = await Promise.all([0, 1, 2, 3].map(() => scope.holdfast()))
      const section = new CriticalSection()
      const takeTurns = [
        ...fleet.map(
          (holdfast) => () => holdfast.lock(scope.name).using({ waitTime: VERY_LONG_MS }, section.work),
        ),
        ...['one', 'other'].map((thread) => async () => {
          const java = javaLock(scope, LOCK, thread)
          await java.lock(VERY_LONG_MS)
          await section.work()
          await java.unlock()
        }),
      ]
      const counts = takeTurns.map(() => 0)
      let hasQueued = false
      const readWaitlist = () => waitlistInKey(fixture.resources.server, 'lock', scope.name)
      const watch = async () => {
        await eventually(async () => ((await readWaitlist())?.length ?? 0) > 1, 'the instances have queued')
        counts.fill(0)
        hasQueued = true
      }
      // Nobody stops before all have had their turns, so each turn is won against all the others.
      const loops = takeTurns.map(async (takeTurn, i) => {
        while (!hasQueued || Math.min(...counts) < 5) {
          await takeTurn()
          counts[i] = (counts[i] ?? 0) + 1
        }
      })
      await Promise.all([watch().finally(() => (hasQueued = true)), ...loops])
      await eventually(async () => (await readWaitlist()) === undefined, 'the queue is empty')
    },
  )
}

function detaching(fixture: RedissonFixture): void {
  fixture.test(
    'Java waits for a detached lock, and learns that its TTL has become shorter',
    async (scope) => {
      const { java, node } = await both(scope, LOCK)
      const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
      const waiting = trackSettled(java.lock())
      await java.thread.untilAsleep()
      await lease.detach({ leaseTime: 500 })
      await waiting.promise
      expect(await java.isHeldByCurrentThread()).toBe(true)
      await java.unlock()
    },
  )
}

function messages(fixture: RedissonFixture): void {
  fixture.test(
    'only the final release publishes a message: one "0" on Redisson\'s channel',
    async (scope) => {
      const { java, node } = await both(scope, LOCK)
      const received = await scope.recordMessages(channel(scope.name))
      await java.lock(60_000)
      await java.lock(60_000)
      await java.unlock()
      expect(await received.take()).toEqual([])
      await java.unlock()
      expect(await received.take()).toEqual([{ channel: channel(scope.name), payload: '0' }])
      await node.using((within) => node.using({ within }, async () => undefined))
      expect(await received.take()).toEqual([{ channel: channel(scope.name), payload: '0' }])
    },
  )

  fixture.test('a forced release by Node wakes a Java waiter, and vice versa', async (scope) => {
    const { java, node } = await both(scope, LOCK)
    const first = await node.acquire({ leaseTime: VERY_LONG_MS })
    const waiter = javaLock(scope, LOCK, 'waiter')
    const inJava = trackSettled(waiter.lock(VERY_LONG_MS))
    await waiter.thread.untilAsleep()
    expect(await node.forceRelease()).toBe(true)
    await inJava.promise
    const inNode = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, channel(scope.name))
    expect(await java.forceUnlock()).toBe(true)
    await (await inNode.promise).release()
    expect(await first.release()).toBe('stolen')
  })

  fixture.test('all Java and Node waiters acquire the lock in turn after one release', async (scope) => {
    const { node } = await both(scope, LOCK)
    const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
    const java = [1, 2, 3].map(async (i) => {
      const lock = javaLock(scope, LOCK, `waiter-${i}`)
      await lock.lock(VERY_LONG_MS)
      await lock.unlock()
    })
    const callers = [1, 2, 3].map(() =>
      node.using({ leaseTime: VERY_LONG_MS, pollInterval: VERY_LONG_MS }, async () => undefined),
    )
    await scope.untilSubscribers(2, channel(scope.name))
    await lease.release()
    await Promise.all([...java, ...callers])
    expect(await node.isLocked()).toBe(false)
  })
}

function interruptions(fixture: RedissonFixture): void {
  fixture.test('the lock of a killed Java process expires within the watchdog timeout', async (scope) => {
    const { node } = await both(scope, LOCK)
    const other = await scope.otherJava()
    await new JavaLock(other.thread('doomed'), LOCK.reference(scope.name)).lock()
    expect(await node.tryAcquire()).toBeNull()
    await other.kill()
    expect(await scope.ttl()).toBeLessThanOrEqual(WATCHDOG_MS)
    await (await node.acquire({ waitTime: VERY_LONG_MS })).release()
  })

  fixture.test("an interrupted Java waiter stops waiting and does not affect Node's hold", async (scope) => {
    const { java, node } = await both(scope, LOCK)
    const lease = await node.acquire()
    const waiting = trackSettled(java.lockInterruptibly())
    await java.thread.untilAsleep()
    await java.thread.interrupt()
    await expect(waiting.promise).rejects.toMatchObject({ className: 'InterruptedException' })
    expect(await lease.release()).toBe('released')
    expect(await java.isLocked()).toBe(false)
  })

  fixture.test("an aborted Node waiter stops waiting and does not affect Java's hold", async (scope) => {
    const { java, node } = await both(scope, LOCK)
    await java.lock(VERY_LONG_MS)
    const abort = new AbortController()
    const waiting = trackSettled(node.acquire({ signal: abort.signal }))
    await scope.untilSubscribers(1, channel(scope.name))
    abort.abort(new Error('enough'))
    await expect(waiting.promise).rejects.toThrow('enough')
    await java.unlock()
    expect(await java.tryLock()).toBe(true)
  })

  fixture.test(
    'Java sees the full TTL of a long Node lease that follows a short Java lease',
    async (scope) => {
      const { java, node } = await both(scope, LOCK)
      await java.lock(1_000)
      const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
      expect(await java.remainTimeToLive()).toBeGreaterThan(VERY_LONG_MS / 2)
      await lease.extend(2 * VERY_LONG_MS)
      expect(await java.remainTimeToLive()).toBeGreaterThan(VERY_LONG_MS)
    },
  )
}

const NAMES = ['{a}b', 'a{b}c{d}', 'with:colons:in', 'with spaces', 'näme ☃', 'a.*[b]?', 'my{lock', 'my}lock']

function names(fixture: RedissonFixture): void {
  for (const unusualName of NAMES) {
    fixture.test(
      `Java and Node use the same key and channel for the name ${JSON.stringify(unusualName)}`,
      async (scope) => {
        const name = `${unusualName}${scope.name}`
        const java = new JavaLock(scope.thread(), reference('getLock', name))
        const node = (await scope.holdfast()).lock(name)
        const lease = await node.acquire({ leaseTime: VERY_LONG_MS })
        expect(await java.tryLock()).toBe(false)
        const inJava = trackSettled(java.lock(VERY_LONG_MS))
        await java.thread.untilAsleep()
        await lease.release()
        await inJava.promise
        const inNode = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
        await scope.untilSubscribers(1, name.includes('{') ? `redisson_lock__channel:${name}` : channel(name))
        await java.unlock()
        await inNode.promise
      },
    )
  }
}

function withoutReentry(fixture: RedissonFixture): void {
  fixture.test('re-entering a non-reentrant lock throws in both Java and Node', async (scope) => {
    const { java, node } = await both(scope, NON_REENTRANT)
    await java.lock(60_000)
    await expect(java.tryLock()).rejects.toBeInstanceOf(JavaError)
    await expect(java.lock()).rejects.toMatchObject({ className: 'IllegalMonitorStateException' })
    await java.unlock()
    const nested = node.using(() => node.acquire())
    await expect(nested).rejects.toMatchObject({ code: 'HOLDFAST_SELF_HELD' })
    expect(await java.tryLock()).toBe(true)
  })

  fixture.test(
    "Java's non-reentrant lock and Node's reentrant lock of the same name exclude each other",
    async (scope) => {
      const { java } = await both(scope, NON_REENTRANT)
      const node = (await scope.holdfast()).lock(scope.name)
      await java.lock(VERY_LONG_MS)
      const waiting = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
      await scope.untilSubscribers(1, channel(scope.name))
      await java.unlock()
      const lease = await waiting.promise
      expect(await java.tryLock()).toBe(false)
      await lease.release()
    },
  )
}
