// Tests code that uses locks without a server, with the in-memory store and a manual clock.
import assert from 'node:assert/strict'
import { Holdfast, ManualClock } from 'holdfast'

const clock = new ManualClock()
const holdfast = await Holdfast.connect('memory:', { clock })
const lock = holdfast.lock('report')

try {
  const lease = await lock.acquire({ leaseTime: 60_000 })
  await clock.advance(59_000)
  assert.equal(lease.held, true)
  await clock.advance(1_000)
  assert.equal(lease.held, false)
  assert.equal(await lock.isLocked(), false)
  console.log('the lease expired after one simulated minute')
} finally {
  // Close without waiting for leases to be released. The manual clock does not advance by itself, so a drain
  // timeout would never expire.
  await holdfast.close({ drain: 0 })
}
