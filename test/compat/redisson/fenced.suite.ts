/** The fenced lock, between Java and Node: one row of tokens for both. */
import { describe, expect } from 'vitest'
import { exclusiveSuite, type LockKind } from './exclusive.suite.js'
import { expectSafeContention, tokensOf } from './support/contention.js'
import { JavaLock, reference } from './support/java-objects.js'
import type { TestScope, RedissonFixture } from './support/fixture.js'

const FENCED: LockKind = {
  title: 'FencedLock and getFencedLock',
  since: '3.19.0',
  reference: (name) => reference('getFencedLock', name),
  node: (holdfast, name) => holdfast.fencedLock(name),
  channel: (name) => `redisson_lock__channel:{${name}}`,
  reentrant: true,
}

/** Declares the tests of the fenced lock. */
export function fencedSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, FENCED)
  if (!fixture.since(FENCED.since)) return
  describe('FencedLock and getFencedLock, the tokens', () => {
    fixture.test('they grow with every grant, whoever gets it', async (scope) => {
      const { java, node } = await fenced(scope)
      expect(await java.lockAndGetToken()).toBe(1)
      expect(await node.tryAcquire()).toBeNull()
      await java.unlock()
      const lease = await node.acquire({ leaseTime: 60_000 })
      expect(lease.token).toBe(2)
      expect(await java.getToken()).toBe(2)
      await lease.release()
      expect(await java.tryLockAndGetToken(0, 60_000)).toBe(3)
      expect(await node.token()).toBe(3)
    })

    fixture.test('they survive expiry, force from either side and a plain lock() of Java', async (scope) => {
      const { java, node } = await fenced(scope)
      await node.acquire({ leaseTime: 60_000 })
      await java.forceUnlock()
      expect(await java.lockAndGetToken()).toBe(2)
      await node.forceRelease()
      // Another thread: Java goes on to renew what it does not know to be lost.
      await new JavaLock(scope.thread('other'), FENCED.reference(scope.name)).lock(300)
      const lease = await node.acquire({ leaseTime: 60_000 })
      expect(lease.token).toBe(4)
    })

    fixture.test('in the order of entry they are in ascending order', async (scope) => {
      const { node } = await fenced(scope)
      await expectSafeContention(scope, {
        java: [{ reference: FENCED.reference(scope.name), kind: 'fenced' }],
        node: [{ enter: () => node.acquire(), kind: 'fenced' }],
      })
      const tokens = await tokensOf(scope)
      expect(tokens.length).toBeGreaterThan(0)
      expect(tokens).toEqual([...new Set(tokens)].sort((one, other) => one - other))
    })
  })
}

async function fenced(scope: TestScope) {
  const holdfast = await scope.holdfast()
  return {
    java: new JavaLock(scope.thread(), FENCED.reference(scope.name)),
    node: holdfast.fencedLock(scope.name),
  }
}
