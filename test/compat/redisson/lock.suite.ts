/** The re-entrant and the non-re-entrant lock, between Java and Node. */
import { describe, expect } from 'vitest'
import { exclusiveSuite, both, javaLock, type LockKind } from './exclusive.suite.js'
import { JavaLock, reference } from './support/java-objects.js'
import { JavaError } from './support/java-peer.js'
import { trackSettled } from './support/pending.js'
import { VERY_LONG_MS, WATCHDOG_MS, type RedissonFixture } from './support/fixture.js'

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
  title: 'Lock without re-entry and getNonReentrantLock',
  since: '4.4.0',
  reference: (name) => reference('getNonReentrantLock', name),
  node: (holdfast, name) => holdfast.lock(name, { reentrant: false }),
  reentrant: false,
}

const channel = (name: string) => `redisson_lock__channel:{${name}}`

/** Declares the tests of the lock. */
export function lockSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, LOCK)
  exclusiveSuite(fixture, NON_REENTRANT)
  describe('Lock and getLock, more of it', () => {
    messages(fixture)
    interruptions(fixture)
    names(fixture)
    if (fixture.since('4.4.0')) withoutReentry(fixture)
  })
}

function messages(fixture: RedissonFixture): void {
  fixture.test(
    'each release is told once, by 0, on the channel that Java uses; a partial one is not',
    async (scope) => {
      const { java, node } = await both(scope, LOCK)
      const received = await scope.recordMessages(channel(scope.name))
      await java.lock(60_000)
      await java.lock(60_000)
      await java.unlock()
      expect(await received.take()).toEqual([])
      await java.unlock()
      expect(await received.take()).toEqual([{ channel: channel(scope.name), payload: '0' }])
      await node.using(() => node.using(async () => undefined))
      expect(await received.take()).toEqual([{ channel: channel(scope.name), payload: '0' }])
    },
  )

  fixture.test('a forced release wakes waiters on the other side', async (scope) => {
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

  fixture.test('one release, several waiters on both sides: all get their turn', async (scope) => {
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
  fixture.test('Java is killed: what its watchdog kept is free after the time-out', async (scope) => {
    const { node } = await both(scope, LOCK)
    const other = await scope.otherJava()
    await new JavaLock(other.thread('doomed'), LOCK.reference(scope.name)).lock()
    expect(await node.tryAcquire()).toBeNull()
    await other.kill()
    expect(await scope.ttl()).toBeLessThanOrEqual(WATCHDOG_MS)
    await (await node.acquire({ waitTime: VERY_LONG_MS })).release()
  })

  fixture.test('a Java waiter is interrupted: it leaves, and Node goes on', async (scope) => {
    const { java, node } = await both(scope, LOCK)
    const lease = await node.acquire()
    const waiting = trackSettled(java.lockInterruptibly())
    await java.thread.untilAsleep()
    await java.thread.interrupt()
    await expect(waiting.promise).rejects.toMatchObject({ className: 'InterruptedException' })
    expect(await lease.release()).toBe('released')
    expect(await java.isLocked()).toBe(false)
  })

  fixture.test('a Node waiter is aborted: it leaves, and Java goes on', async (scope) => {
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
    'a lease of Node that is longer than its Java predecessor keeps its whole TTL',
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
    fixture.test(`the name ${JSON.stringify(unusualName)}: one lock, one channel`, async (scope) => {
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
    })
  }
}

function withoutReentry(fixture: RedissonFixture): void {
  fixture.test('nobody enters twice without re-entry: each side says so in its own words', async (scope) => {
    const { java, node } = await both(scope, NON_REENTRANT)
    await java.lock(60_000)
    await expect(java.tryLock()).rejects.toBeInstanceOf(JavaError)
    await expect(java.lock()).rejects.toMatchObject({ className: 'IllegalMonitorStateException' })
    await java.unlock()
    const nested = node.using(() => node.acquire())
    await expect(nested).rejects.toMatchObject({ code: 'HOLDFAST_SELF_HELD' })
    expect(await java.tryLock()).toBe(true)
  })

  fixture.test('with and without re-entry exclude each other, and wake each other', async (scope) => {
    const { java } = await both(scope, NON_REENTRANT)
    const node = (await scope.holdfast()).lock(scope.name)
    await java.lock(VERY_LONG_MS)
    const waiting = trackSettled(node.acquire({ pollInterval: VERY_LONG_MS }))
    await scope.untilSubscribers(1, channel(scope.name))
    await java.unlock()
    const lease = await waiting.promise
    expect(await java.tryLock()).toBe(false)
    await lease.release()
  })
}
