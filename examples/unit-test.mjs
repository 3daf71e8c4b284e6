// Tests how your own code handles a busy lock and a lost lease, with no server and no real waiting.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, isHoldfastError, ManualClock } from 'holdfast'

/** The code under test. */
async function pay(holdfast, charge) {
  try {
    await holdfast.lock('lock:orders:42').using({ waitTime: 5_000 }, (lease) =>
      // A cancelled call throws an error of its own, such as AbortError. Report the loss instead.
      charge(lease.signal).finally(() => lease.assertHeld()),
    )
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
    const result = pay(holdfast, (signal) => sleep(60_000, undefined, { signal })) // rejects when cancelled
    await clock.advance(0) // the charge starts
    await holdfast.lock('lock:orders:42').forceRelease()
    await clock.advance(0) // the holder learns that the lock is gone
    assert.equal(await result, 'needs review')
  } finally {
    await holdfast.close({ drain: 0 })
  }
})
