/**
 * Short tests with real sockets and timers, for the clients and topologies whose contracts are simulated. No lease
 * ends and no waiter polls during a test, so a slow machine cannot change the result.
 */
import { expect, onTestFinished, test } from 'vitest'
import { createHoldfast, type Holdfast } from '../../src/index.ts'
import { eventually } from '../support/eventually.ts'
import type { OpenClient } from './clients.ts'
import { untilQueueSleeps } from './events.ts'
import { LONG_MEMBER_TIMEOUT } from './harness.ts'

const OPTIONS = { commandTimeout: 20_000, replication: { timeout: 10_000 } }

/** Tests a lock and a semaphore on real time. `open` is called once for each of two processes. */
export function smokeTest(title: string, open: () => Promise<OpenClient>): void {
  test(`${title}: a lock is extended, and its release wakes a waiter, on real time`, async () => {
    const name = `smoke:${title}`
    const [holder, waiter] = [holdfastOn(await open()), holdfastOn(await open())]
    const lease = await holder.fencedLock(name).acquire()
    expect(await waiter.fencedLock(name).tryAcquire()).toBeNull()
    await lease.extend(600_000)
    expect(await waiter.fencedLock(name).remainingTime()).toBeGreaterThan(60_000)

    const waiting = waiter.fencedLock(name).acquire({ pollInterval: 600_000 })
    await untilQueueSleeps({ until: eventually }, name)
    expect(await lease.release()).toBe('released')
    const next = await waiting
    expect(next.token).toBeGreaterThan(lease.token)
    expect(await next.release()).toBe('released')
  })
}

/** Tests a red lock on real time. `open` returns one client for each server. */
export function redLockSmokeTest(title: string, open: () => Promise<readonly OpenClient[]>): void {
  test(`${title}: a red lock passes from its holder to a waiter, on real time`, async () => {
    const newRedLock = async () => {
      const members = (await open()).map((client) => holdfastOn(client))
      return (members[0] as Holdfast).redLock(`smoke:${title}`, members, LONG_MEMBER_TIMEOUT)
    }
    const [holder, waiter] = [await newRedLock(), await newRedLock()]
    const lease = await holder.acquire()
    await lease.extend(600_000)
    expect(await waiter.tryAcquire()).toBeNull()
    const waiting = waiter.acquire()
    expect(await lease.release()).toBe('released')
    expect(await (await waiting).release()).toBe('released')
  })
}

function holdfastOn(client: OpenClient): Holdfast {
  const holdfast = createHoldfast(client.raw, OPTIONS)
  onTestFinished(async () => {
    await holdfast.close({ drain: 0 })
    client.destroy()
  })
  return holdfast
}
