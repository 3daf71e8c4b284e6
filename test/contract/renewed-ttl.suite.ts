import { expect } from 'vitest'
import { collectEvents } from './events.ts'
import { SHORT_TTL_MS, type LockHarness } from './harness.ts'

/** Tests `{ leaseTime, renew: true }`. */
export function renewedTtl({ harness, newLock }: LockHarness): void {
  harness.slow('renew: true keeps a lease beyond its leaseTime, with that TTL', async () => {
    const name = harness.uniqueName()
    const renewals = collectEvents('holdfast:renew:ok', name)
    const other = await newLock(name)
    const lease = await (await newLock(name)).acquire({ leaseTime: SHORT_TTL_MS, renew: true })
    await harness.env.until(() => renewals.length >= 4, 'the lease is renewed beyond its first TTL')
    expect(await other.tryAcquire()).toBeNull()
    expect(lease.remaining).toBeLessThanOrEqual(SHORT_TTL_MS)
    if (!harness.sessions) expect(await other.remainingTime()).toBeLessThanOrEqual(SHORT_TTL_MS)
    expect(await lease.release()).toBe('released')
  })
}
