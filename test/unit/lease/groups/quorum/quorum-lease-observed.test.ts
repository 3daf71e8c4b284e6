/** Closing waits a little longer for work that has looked at its lease, since that may end because it is told of the loss. */
import { expect, test } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.js'
import { MemoryStore } from '../../../../../src/stores/memory/store.js'
import type { Lease } from '../../../../../src/index.js'
import { HeldLease } from '../../../../../src/lease/hold/lease.js'
import { Runtime } from '../../../../../src/lease/runtime.js'
import { RedLockImpl, createQuorumLock } from '../../../../../src/locks/red-lock.js'
import { resolveHoldfastOptions } from '../../../../../src/options/options.js'
import { StagedEngine } from '../../../../support/staged-engine.js'

test('the members of a lease over several servers are heeded if that one is', async () => {
  const clock = new ManualClock()
  const runtime = new Runtime(new StagedEngine(new MemoryStore(clock)), resolveHoldfastOptions({ clock }))
  const target = { type: 'lock', name: 'x', displayName: 'x' } as const
  const lease: Lease = await new RedLockImpl(
    runtime,
    createQuorumLock('x', [{ runtime, target }], {}),
  ).acquire()
  const work = lease.run(() => new Promise(() => undefined))
  await clock.advance(0)
  const heeded = () =>
    runtime.watchdog
      .holds()
      .flatMap(({ leases }) => leases.map((one) => one instanceof HeldLease && one.observed))
  expect(heeded()).toEqual([false])
  expect(lease.signal.aborted).toBe(false)
  expect(heeded()).toEqual([true])
  void work
})
