import { expect } from 'vitest'
import { collectEvents } from './events.js'
import type { LockHarness } from './harness.js'

const LEASE_MS = 1_800

/** Tests `{ leaseTime, renew: true }`. */
export function renewedTtl({ harness, newLock }: LockHarness): void {
  harness.slow('renew: true keeps a lease beyond its leaseTime, with that TTL', async () => {
    const name = harness.uniqueName()
    const renewals = collectEvents('holdfast:renew:ok', name)
    const other = await newLock(name)
    const lease = await (await newLock(name)).acquire({ leaseTime: LEASE_MS, renew: true })
    await harness.env.until(() => renewals.length >= 4, 'the lease is renewed beyond its first TTL')
    expect(await other.tryAcquire()).toBeNull()
    expect(lease.remaining).toBeLessThanOrEqual(LEASE_MS)
    if (!harness.sessions) expect(await other.remainingTime()).toBeLessThanOrEqual(LEASE_MS)
    expect(await lease.release()).toBe('released')
  })
}
