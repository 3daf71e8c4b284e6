/**
 * `close()` waits a little longer for work that has observed its lease, because that work may stop when the
 * signal aborts.
 */
import { expect, test } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.ts'
import { MemoryStore } from '../../../../../src/stores/memory/store.ts'
import type { Lease } from '../../../../../src/index.ts'
import { HeldLease } from '../../../../../src/lease/hold/lease.ts'
import { Runtime } from '../../../../../src/lease/runtime.ts'
import { RedLockImpl, createQuorumLock } from '../../../../../src/locks/red-lock.ts'
import { resolveHoldfastOptions } from '../../../../../src/options/options.ts'
import { InterceptingEngine } from '../../../../support/intercepting-engine.ts'

test("reading a red lock lease's signal marks its member leases as observed by the application", async () => {
  const clock = new ManualClock()
  const runtime = new Runtime(
    new InterceptingEngine(new MemoryStore(clock)),
    resolveHoldfastOptions({ clock }),
  )
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const lease: Lease = await new RedLockImpl(
    runtime,
    createQuorumLock('x', [{ runtime, target }], {}),
  ).acquire()
  const work = lease.run(() => new Promise(() => undefined))
  await clock.advance(0)
  const observedFlags = () =>
    runtime.watchdog
      .holds()
      .flatMap(({ leases }) => leases.map((member) => member instanceof HeldLease && member.observed))
  expect(observedFlags()).toEqual([false])
  expect(lease.signal.aborted).toBe(false)
  expect(observedFlags()).toEqual([true])
  void work
})
