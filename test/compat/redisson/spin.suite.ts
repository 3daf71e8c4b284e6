/** The spin lock, between Java and Node: nobody is told of anything, and everybody finds out. */
import { describe, expect } from 'vitest'
import { both, exclusiveSuite, type LockKind } from './exclusive.suite.js'
import { reference } from './support/java-objects.js'
import { trackSettled } from './support/pending.js'
import { VERY_LONG_MS, type RedissonFixture } from './support/fixture.js'

const SPIN: LockKind = {
  title: 'SpinLock and getSpinLock',
  since: '3.15.0',
  reference: (name) => reference('getSpinLock', name),
  node: (holdfast, name) => holdfast.spinLock(name),
  channel: undefined,
  reentrant: true,
}

/** Declares the tests of the spin lock. */
export function spinSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, SPIN)
  describe('SpinLock and getSpinLock, the waiting', () => {
    fixture.test('to and fro, ages before the leases end, without a message', async (scope) => {
      const { java, node } = await both(scope, SPIN)
      const received = await scope.recordMessages(`redisson_lock__channel:{${scope.name}}`)
      await java.lock(VERY_LONG_MS)
      const inNode = trackSettled(node.acquire({ leaseTime: VERY_LONG_MS }))
      expect(inNode.settled).toBe(false)
      await java.unlock()
      const lease = await inNode.promise
      const inJava = trackSettled(java.lock(VERY_LONG_MS))
      await lease.release()
      await inJava.promise
      await java.unlock()
      expect(await received.take()).toEqual([])
    })
  })
}
