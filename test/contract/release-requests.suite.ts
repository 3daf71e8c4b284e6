import { describe, expect, test } from 'vitest'
import { RELEASE_REQUEST_TTL_MS, releaseRequestNameOf } from '../../src/engine/operations/latch.ts'
import type { ExclusiveLock, Lease } from '../../src/index.ts'
import { startWaiting } from './events.ts'
import type { LockHarness } from './harness.ts'

const ASKS = { requestRelease: true }
const LISTENS = { preemptible: true }

/** Tests `requestRelease` and `preemptible`. The code is the same for every type, so only the plain lock runs it all. */
export function releaseRequests(locks: LockHarness): void {
  describe('release requests', () => {
    if (['lock', 'mutex', 'fenced', 'fair'].includes(locks.kind)) takingOver(locks)
    else refusals(locks)
    if (locks.kind !== 'lock') return
    reach(locks)
    storage(locks)
  })
}

async function setUp({ harness, newLock }: LockHarness, name = harness.uniqueName()) {
  const { env } = harness
  const untilRequested = (lease: Lease) =>
    env.until(() => lease.releaseRequested.aborted, 'the request has arrived')
  return { env, name, untilRequested, here: await newLock(name), there: await newLock(name) }
}

/** Whether a call had been asked to release by the time it got the lock. */
function wasSuperseded(lock: ExclusiveLock, options: object): Promise<boolean> {
  return lock.using(options, (lease) => lease.releaseRequested.aborted)
}

function refusals({ harness, newLock }: LockHarness): void {
  test('are refused with the reason', async () => {
    const lock = await newLock(harness.uniqueName())
    const reason = 'is not supported here. A release request notifies the one caller'
    await expect(lock.acquire(ASKS)).rejects.toThrow(`requestRelease ${reason}`)
    await expect(lock.tryUsing(LISTENS, () => 0)).rejects.toThrow(`preemptible ${reason}`)
    await expect(lock.requestRelease()).rejects.toThrow(`requestRelease() ${reason}`)
    expect(await wasSuperseded(lock, { requestRelease: false })).toBe(false)
  })
}

function takingOver(locks: LockHarness): void {
  test('reach the holder, which keeps the lock until it releases it', async () => {
    const { env, name, here, there, untilRequested } = await setUp(locks)
    const lease = await here.acquire(LISTENS)
    expect(lease.releaseRequested.aborted).toBe(false)
    const next = await startWaiting(env, name, () => wasSuperseded(there, ASKS))
    await untilRequested(lease)
    expect(lease.releaseRequested.reason).toMatchObject({ name: 'AbortError' })
    expect([lease.signal.aborted, await here.isHeldBy(lease.owner), next.state]).toEqual([
      false,
      true,
      'pending',
    ])
    expect(await lease.release()).toBe('released')
    expect(await env.settled(next.promise)).toBe(false)
  })
}

function reach(locks: LockHarness): void {
  const { harness, newLock } = locks

  test('supersede every earlier waiter, and not the newest', async () => {
    const { env, name, here, there } = await setUp(locks)
    const unaware = await here.acquire()
    const waiters = []
    for (const lock of [there, here, there, here])
      waiters.push((await startWaiting(env, name, () => wasSuperseded(lock, ASKS))).promise)
    expect([unaware.releaseRequested.aborted, await unaware.release()]).toEqual([false, 'released'])
    expect(await env.settled(Promise.all(waiters))).toEqual([true, true, true, false])
  })

  test('follow the order in which one process made its calls', async () => {
    const { env, here, there } = await setUp(locks)
    const unaware = await there.acquire()
    const earlier = [wasSuperseded(here, LISTENS), wasSuperseded(here, ASKS)]
    const stop = here.requestRelease()
    const later = wasSuperseded(here, LISTENS)
    await stop
    await unaware.release()
    expect(await env.settled(Promise.all([...earlier, later]))).toEqual([true, true, false])
  })

  test('can be made without acquiring, and do not reach later calls', async () => {
    // On a cluster, a hash tag must not separate the record from its channel.
    const { here, there, untilRequested } = await setUp(locks, `{${harness.uniqueName()}}:tagged`)
    for (let round = 0; round < 2; round++) {
      await using lease = await here.acquire(LISTENS)
      expect(lease.releaseRequested.aborted).toBe(false)
      await there.requestRelease()
      await untilRequested(lease)
    }
    expect(await there.isLocked()).toBe(false)
  })

  harness.timed('arrive with a message, or else with the next poll', async () => {
    const { env, here, there, untilRequested } = await setUp(locks)
    await using lease = await here.acquire(LISTENS)
    await env.advance(200)
    await there.requestRelease()
    const sentAtMs = env.now()
    await untilRequested(lease)
    // A subscribed listener polls every 5 s.
    expect(env.now() - sentAtMs).toBeLessThan(harness.realTime ? 3_000 : harness.messages ? 100 : 700)
  })

  harness.testWithoutSessions('arrive without a subscriber', async () => {
    const { name, there, untilRequested } = await setUp(locks)
    await using lease = await (await newLock(name, { subscriber: 'off' })).acquire(LISTENS)
    await there.requestRelease()
    await untilRequested(lease)
  })
}

function storage(locks: LockHarness): void {
  const { harness } = locks

  test('store one record that expires, and that is not listed as a lock', async () => {
    const { env } = harness
    const name = harness.uniqueName()
    const holdfast = await env.holdfast()
    await using _lease = await holdfast.lock(name).acquire(ASKS)
    const listed = []
    for await (const lock of holdfast.locks({ pattern: `*${name}*` })) listed.push(lock.name)
    expect(listed).toEqual([name])
    const record = await env.read(releaseRequestNameOf(name))
    expect(record?.ttlMs).toBeGreaterThan(RELEASE_REQUEST_TTL_MS / 2)
    expect(record?.ttlMs).toBeLessThanOrEqual(RELEASE_REQUEST_TTL_MS + 1_000)
  })
}
