/** Tests a fenced lock whose token sequence is shared by Redisson (Java) and Holdfast (Node). */
import { describe, expect } from 'vitest'
import { exclusiveSuite, type LockKind } from './exclusive.suite.ts'
import { expectSafeContention, tokensOf } from './support/contention.ts'
import { JavaLock, reference } from './support/java-objects.ts'
import { MS } from './support/java-peer.ts'
import type { TestScope, RedissonFixture } from './support/fixture.ts'

const FENCED: LockKind = {
  title: 'FencedLock and getFencedLock',
  since: '3.19.0',
  reference: (name) => reference('getFencedLock', name),
  node: (holdfast, name) => holdfast.fencedLock(name),
  channel: (name) => `redisson_lock__channel:{${name}}`,
  reentrant: true,
}

export function fencedSuite(fixture: RedissonFixture): void {
  exclusiveSuite(fixture, FENCED)
  if (!fixture.since(FENCED.since)) return
  describe('the tokens of FencedLock and getFencedLock', () => {
    fixture.test('increase with every grant to Java or Node', async (scope) => {
      const { java, node } = await fenced(scope)
      expect(await java.lockAndGetToken()).toBe(1)
      expect(await node.tryAcquire()).toBeNull()
      await java.unlock()
      const lease = await node.acquire({ leaseTime: 60_000 })
      expect(lease.token).toBeGreaterThan(1e15)
      expect(await java.getToken()).toBe(lease.token)
      await lease.release()
      expect(await java.tryLockAndGetToken(0, 60_000)).toBe(lease.token + 1)
      expect(await node.token()).toBe(lease.token + 1)
    })

    fixture.test(
      "keep increasing after expiry, a forced release from either side, and Java's plain lock()",
      async (scope) => {
        const { java, node } = await fenced(scope)
        const { token } = await node.acquire({ leaseTime: 60_000 })
        await java.forceUnlock()
        expect(await java.lockAndGetToken()).toBe(token + 1)
        await node.forceRelease()
        // Use another thread, because Java keeps renewing for a thread that has not noticed its loss.
        await new JavaLock(scope.thread('other'), FENCED.reference(scope.name)).lock(300)
        expect(await node.token()).toBe(token + 2)
        const lease = await node.acquire({ leaseTime: 60_000 })
        expect(lease.token).toBeGreaterThan(token + 2)
      },
    )

    if (fixture.since('4.9.0'))
      fixture.test(
        "come with Java's own lease time, and are refused at once while Node holds the lock",
        async (scope) => {
          const { java, node } = await fenced(scope)
          const lease = await node.acquire({ leaseTime: 60_000 })
          expect(await scope.thread().call(FENCED.reference(scope.name), 'tryLockAndGetToken')).toBeNull()
          await lease.release()
          await scope.thread().call(FENCED.reference(scope.name), 'lockAndGetToken', 60_000, MS)
          expect(await scope.ttl()).toBeGreaterThan(30_000)
          await java.unlock()
        },
      )

    fixture.test("are consecutive with fencingTokens: 'counter'", async (scope) => {
      const { java } = await fenced(scope)
      const node = (await scope.holdfast({ fencingTokens: 'counter' })).fencedLock(scope.name)
      const first = await node.using(({ token }) => token)
      expect(first).toBe(1)
      expect(await java.lockAndGetToken()).toBe(2)
      await java.unlock()
      expect(await node.using(({ token }) => token)).toBe(3)
    })

    fixture.test('strictly increase in order of acquisition under contention', async (scope) => {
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
