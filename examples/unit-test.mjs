// Tests how your own code handles a busy lock and a lost lease, with no server and no real waiting.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { connect, isHoldfastError, ManualClock } from 'holdfast'

/** The code under test. */
async function pay(holdfast, charge) {
  try {
    await holdfast.lock('lock:orders:42').using({ waitTime: 5_000 }, (lease) => charge(lease.signal))
    return 'paid'
  } catch (error) {
    if (isHoldfastError(error, 'HOLDFAST_WAIT_TIMEOUT')) return 'busy'
    if (isHoldfastError(error, 'HOLDFAST_LEASE_LOST')) return 'needs review'
    throw error
  }
}

await test('does not charge while the lock is busy', async () => {
  const clock = new ManualClock(Date.now())
  const holdfast = await connect('memory:', { clock })
  try {
    await holdfast.lock('lock:orders:42').acquire() // plays the other process
    const result = pay(holdfast, () => assert.fail('charged without the lock'))
    await clock.advance(5_000) // waitTime runs out
    assert.equal(await result, 'busy')
  } finally {
    await holdfast.close({ drain: 0 })
  }
})

await test('asks for a review if the lease is lost during the charge', async () => {
  const clock = new ManualClock(Date.now())
  const holdfast = await connect('memory:', { clock })
  try {
    const result = pay(holdfast, (signal) => once(signal, 'abort')) // runs until it is cancelled
    await clock.advance(0) // the charge starts
    await holdfast.lock('lock:orders:42').forceRelease()
    await clock.advance(10_000) // the next renewal finds that the lock is gone
    assert.equal(await result, 'needs review')
  } finally {
    await holdfast.close({ drain: 0 })
  }
})
