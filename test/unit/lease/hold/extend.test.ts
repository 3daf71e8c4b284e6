/** `lease.extend()` on the objects that have no fixed leases. The contracts cover the others. */
import { expect, test } from 'vitest'
import { connect, ManualClock, type Holdfast, type Lease } from '../../../../src/index.ts'

type Start = (holdfast: Holdfast, work: (lease: Lease) => Promise<void>) => Promise<unknown>

test.for<[string, Start]>([
  ['job', (holdfast, work) => holdfast.once('a', { every: 3_600_000 }, work)],
  ['leader', async (holdfast, work) => work(await holdfast.leader('a').campaign())],
])('a %s is still renewed after extend()', async ([, start]) => {
  const clock = new ManualClock(Date.now())
  const holdfast = await connect('memory:', { clock, lockWatchdogTimeout: 3_000 })
  await start(holdfast, async (lease) => {
    await lease.extend(5_000)
    expect(lease.remaining).toBeGreaterThan(4_000)
    await clock.advance(20_000)
    expect(lease.held).toBe(true)
  })
  await holdfast.close({ drain: 0 })
})
