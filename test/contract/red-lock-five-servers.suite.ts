import { describe, expect, test } from 'vitest'
import type { RedLockEnvironment } from './red-lock-environment.ts'
import { SHORT_TTL_MS, LONG_MEMBER_TIMEOUT, openForEachTest, OTHER_OWNER } from './harness.ts'

const MINORITY = [0, 3]
const THIRD_SERVER = 4

/** Tests the majority threshold with five servers. The three-server suite covers everything else. */
export function redLockFiveServersSuite(openEnvironment: () => Promise<RedLockEnvironment>): void {
  let env: () => RedLockEnvironment

  const newRedLock = async (name: string) => {
    const members = await env().newProcess({ lockWatchdogTimeout: SHORT_TTL_MS })
    const [first] = members
    if (first === undefined) throw new Error('there is no server')
    return first.redLock(name, members, LONG_MEMBER_TIMEOUT)
  }

  describe('RedLock on five servers', () => {
    env = openForEachTest(openEnvironment)

    test('is acquired when another owner holds the lock on two servers, but not when that owner holds it on three', async () => {
      const red = await newRedLock('five:busy')
      for (const serverIndex of MINORITY) await env().steal(serverIndex, 'five:busy', OTHER_OWNER)
      const lease = await red.acquire({ waitTime: 20_000 })
      expect(await lease.release()).toBe('released')
      await env().steal(THIRD_SERVER, 'five:busy', OTHER_OWNER)
      expect(await red.tryAcquire()).toBeNull()
    })

    test('stays held after losing two servers, and is lost after losing a third', async () => {
      const lease = await (await newRedLock('five:lost')).acquire()
      const isEverywhere = async (): Promise<boolean> =>
        (await env().read('five:lost')).every((counts) => counts !== undefined)
      await env().until(isEverywhere, 'all servers hold the lock')
      for (const serverIndex of MINORITY) await env().steal(serverIndex, 'five:lost', OTHER_OWNER)
      await env().advance(SHORT_TTL_MS + 200)
      expect(lease.held).toBe(true)
      await env().steal(THIRD_SERVER, 'five:lost', OTHER_OWNER)
      await env().until(() => !lease.held, 'the lease is lost')
      expect(await lease.release()).toBe('stolen')
    })
  })
}
