/** A busy machine can stall the process between the readings of two clocks. That must not look like a sleep. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect, ManualClock } from '../../../../src/index.ts'

/** Stalls for longer than the tolerance of a one-second lease, before each reading of the wall clock. */
class StallingClock extends ManualClock {
  stallMs = 0

  override wall(): number {
    this.block(this.stallMs)
    return super.wall()
  }
}

async function open() {
  const clock = new StallingClock()
  const holdfast = await connect('memory:', { clock, lockWatchdogTimeout: 300, identity: false })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return { clock, lock: holdfast.lock('stalled') }
}

test('the watchdog does not renew a fixed lease after a stall', async () => {
  const { clock, lock } = await open()
  const onRenewed = vi.fn<() => void>()
  subscribe('holdfast:renew:ok', onRenewed)
  onTestFinished(() => void unsubscribe('holdfast:renew:ok', onRenewed))
  const lease = await lock.acquire({ leaseTime: 1_000 })
  clock.stallMs = 20
  await clock.advance(400)
  expect(lease.held).toBe(true)
  expect(onRenewed).not.toHaveBeenCalled()
})

test('a grant is kept if the process stalls as it arrives', async () => {
  const { clock, lock } = await open()
  const pendingLease = lock.tryAcquire({ leaseTime: 1_000 })
  clock.stallMs = 20
  const lease = vi.fn<(lease: unknown) => void>()
  void pendingLease.then(lease)
  await clock.advance(0)
  expect(lease).toHaveBeenCalledWith(expect.objectContaining({ held: true }))
})
