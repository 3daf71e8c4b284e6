/**
 * One test of each object on a real store and real time, for runs that lack the time for its contracts. No
 * lease ends during a test, so a slow machine cannot change the result.
 */
import { afterEach, beforeEach, expect, test } from 'vitest'
import { connect, type Holdfast } from '../../src/index.ts'

interface Acquirable {
  acquire(): Promise<{ release(): Promise<unknown> }>
  tryAcquire(): Promise<unknown>
}

/** The objects that admit one holder at a time. */
const EXCLUSIVE: Readonly<Record<string, (holdfast: Holdfast, name: string) => Acquirable>> = {
  lock: (holdfast, name) => holdfast.lock(name),
  mutex: (holdfast, name) => holdfast.mutex(name),
  'fair lock': (holdfast, name) => holdfast.fairLock(name),
  'fenced lock': (holdfast, name) => holdfast.fencedLock(name),
  'spin lock': (holdfast, name) => holdfast.spinLock(name),
  'write lock': (holdfast, name) => holdfast.readWriteLock(name).write,
  'multi-lock': (holdfast, name) => holdfast.multiLock([holdfast.lock(name), holdfast.mutex(`${name} 2`)]),
  'red lock': (holdfast, name) => holdfast.redLock(name, [holdfast], { memberTimeout: 10_000 }),
  'permit semaphore': (holdfast, name) => holdfast.permitSemaphore(name, { permits: 1 }),
  semaphore: (holdfast, name) => holdfast.semaphore(name, { permits: 1 }),
}

/** Declares the tests. Each has two instances on the store at `address`, which stand for two processes. */
export function briefSuite(address: () => string): void {
  let first: Holdfast
  let second: Holdfast
  beforeEach(async () => {
    first = await connect(address(), { commandTimeout: 20_000 })
    second = await connect(address(), { commandTimeout: 20_000 })
  })
  afterEach(() => Promise.all([first.close({ drain: 0 }), second.close({ drain: 0 })]))

  test.each(Object.entries(EXCLUSIVE))('a %s passes from its holder to a waiter', async (name, open) => {
    const lease = await open(first, name).acquire()
    expect(await open(second, name).tryAcquire()).toBeNull()
    const waiting = open(second, name).acquire()
    await lease.release()
    await waiting
    expect(await open(first, name).tryAcquire()).toBeNull()
  })

  test('readers share a lock, and keep a writer out', async () => {
    await first.readWriteLock('shared').read.acquire()
    expect(await second.readWriteLock('shared').read.tryAcquire()).not.toBeNull()
    expect(await second.readWriteLock('shared').write.tryAcquire()).toBeNull()
  })

  test('a standby becomes the leader when the leader resigns', async () => {
    const term = await first.leader('leader').campaign()
    const standby = second.leader('leader').campaign()
    await term.resign()
    expect((await standby).token).toBeGreaterThan(term.token)
  })

  test('a latch opens when its count reaches zero', async () => {
    await first.countDownLatch('latch').trySetCount(2)
    const opened = second.countDownLatch('latch').wait()
    expect(await first.countDownLatch('latch').countDown()).toBe(1)
    expect(await second.countDownLatch('latch').countDown()).toBe(0)
    await opened
  })

  test('singleFlight computes a value once for all callers', async () => {
    let cached: number | undefined
    let runs = 0
    const load = (holdfast: Holdfast) =>
      holdfast.singleFlight('value', { check: () => cached }, () => (cached = ++runs))
    expect(await Promise.all([load(first), load(second)])).toEqual([1, 1])
  })

  test('once runs a job once for each tick', async () => {
    const at = Date.now()
    expect(await first.once('job', { at }, () => 'done')).toMatchObject({ ran: true })
    expect(await second.once('job', { at }, () => 'done')).toMatchObject({ ran: false })
  })
}
