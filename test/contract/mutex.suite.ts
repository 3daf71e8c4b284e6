import { describe, expect, test } from 'vitest'
import { collectEvents } from './events.js'
import { expectAllToReject } from './concurrency.js'
import { aborting } from './aborting.suite.js'
import { acquiring } from './acquiring.suite.js'
import { badOptions } from './bad-options.suite.js'
import { closing } from './closing.suite.js'
import { leases } from './leases.suite.js'
import { names } from './names.suite.js'
import { events } from './events.suite.js'
import { outages } from './outages.suite.js'
import { using } from './using.suite.js'
import { subscribing, waiting } from './waiting.suite.js'
import { wrongType } from './wrong-type.suite.js'
import { lockHarness, type Harness } from './harness.js'

/** All that the mutex promises. */
export function mutexSuite(harness: Harness): void {
  describe('Mutex', () => {
    const mutexes = lockHarness(harness, 'mutex')
    acquiring(mutexes)
    using(mutexes)
    aborting(mutexes)
    leases(mutexes)
    waiting(mutexes)
    subscribing(mutexes)
    closing(mutexes)
    names(mutexes)
    wrongType(mutexes)
    badOptions(mutexes)
    events(mutexes)
    outages(mutexes)
    mutexSpecifics(harness)
    harness.declareSlowTests()
  })
}

/** What only the mutex does. */
function mutexSpecifics(harness: Harness): void {
  test('does not re-enter: nested use throws SelfHeldError', async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast()
    const mutex = holdfast.mutex(name)
    await mutex.using(async (lease) => {
      const attempts = [mutex.acquire(), mutex.tryAcquire(), holdfast.mutex(name).using(() => 0)]
      await expectAllToReject(attempts, { code: 'HOLDFAST_SELF_HELD', lock: name })
      await expect(mutex.acquire({ within: lease })).rejects.toThrow(TypeError)
      expect(await holdfast.lock(harness.uniqueName()).using(() => 'other locks are free')).toBe(
        'other locks are free',
      )
    })
    expect(await harness.env.read(name)).toBeUndefined()
  })

  test('meets holders that tell nobody by polling from 20 ms on, not only by messages', async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast()
    await harness.env.steal(name, 'a token of another library', { kind: 'mutex', ttlMs: 60_000 })
    const wakeups = collectEvents('holdfast:wakeup', name)
    const startMs = harness.env.now()
    const waiter = holdfast.mutex(name).acquire()
    await harness.env.until(() => wakeups.filter(({ cause }) => cause === 'poll').length > 2, 'it polls')
    await harness.env.remove(name)
    expect((await harness.env.settled(waiter)).held).toBe(true)
    expect(wakeups.at(-1)?.cause).toBe('poll')
    // Only a clock of our own is exact: three pauses that begin with 20 ms, and one more.
    if (!harness.realTime) expect(harness.env.now() - startMs).toBeLessThanOrEqual(400)
  })

  test('is the lock that SET NX PX and compare-and-delete make', async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast()
    const lease = await holdfast.mutex(name).acquire({ leaseTime: 9_000 })
    expect(await harness.env.read(name)).toEqual({
      value: lease.owner,
      ttlMs: expect.toSatisfy((ttl: number) => ttl > 0 && ttl <= 9_000) as number,
    })
    await harness.env.steal(name, 'a token of another library', { kind: 'mutex', ttlMs: 60_000 })
    expect(await holdfast.mutex(name).isHeldBy('a token of another library')).toBe(true)
    expect(await lease.release()).toBe('stolen')
  })
}
