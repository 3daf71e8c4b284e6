/** Tests a spin lock shared by Redisson (Java) and Holdfast (Node). Waiters poll, and no messages are published. */
import { describe, expect } from 'vitest'
import { both, exclusiveSuite, type LockKind } from './exclusive.suite.ts'
import { reference } from './support/java-objects.ts'
import { trackSettled } from './support/pending.ts'
import { VERY_LONG_MS, type RedissonFixture } from './support/fixture.ts'

const SPIN: LockKind = {
  title: 'SpinLock and getSpinLock',
  since: '3.15.0',
  reference: (name) => reference('getSpinLock', name),
  node: (holdfast, name) => holdfast.spinLock(name),
  channel: undefined,
  reentrant: true,
}

export function spinSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, SPIN)
  describe('waiting for SpinLock and getSpinLock', () => {
    fixture.test(
      'Java and Node hand the lock over by polling, without publishing a message',
      async (scope) => {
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
      },
    )
  })
}
