import { connect } from 'holdfast'
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'

/** The allowance for drift, 1 % of this, is less than the delay of the replies. */
const OPTIONS = { leaseTime: 20_000 } as const
const REPLY_DELAY_MS = 400

test(
  'the pause after a restart takes nothing from a lease, which still ends before its key',
  { timeout: 60_000 },
  async () => {
    await using server = await startRedis()
    using proxy = await startProxy({ port: server.port })
    await using holdfast = await connect(proxy.url, {
      commandTimeout: 30_000,
      lockWatchdogTimeout: OPTIONS.leaseTime,
    })
    await holdfast.lock('before').using(() => undefined)
    const restartedAtMs = Date.now()
    await server.restart()
    await eventually(
      () =>
        holdfast
          .lock('before')
          .isLocked()
          .then(
            () => true,
            () => false,
          ),
      'the client is back',
    )

    const keyEnd = (name: string) => server.send('PEXPIRETIME', name)
    const permitEnd = async (name: string) =>
      ((await server.send('ZRANGE', `{${name}}:timeout`, 0, 0, 'WITHSCORES')) as string[])[1]
    const objects = [
      ['lock', holdfast.lock('lock'), keyEnd],
      ['mutex', holdfast.mutex('mutex'), keyEnd],
      ['fair', holdfast.fairLock('fair'), keyEnd],
      ['fenced', holdfast.fencedLock('fenced'), keyEnd],
      ['read', holdfast.readWriteLock('read').read, keyEnd],
      ['write', holdfast.readWriteLock('write').write, keyEnd],
      ['multi', holdfast.multiLock([holdfast.lock('multi'), holdfast.lock('other')]), keyEnd],
      ['permit', holdfast.permitSemaphore('permit', { permits: 1 }), permitEnd],
    ] as const
    proxy.delayReplies(REPLY_DELAY_MS)
    await Promise.all(
      objects.map(async ([name, object, storedEnd]) => {
        const lease = await object.acquire(OPTIONS)
        const endMs = Date.now() + lease.remaining
        const storedEndMs = Number(await storedEnd(name))
        // A lease ends 1 % early, to allow for the drift of clocks.
        expect(endMs - OPTIONS.leaseTime * 0.99 - restartedAtMs, name).toBeGreaterThan(1_900)
        expect(endMs, name).toBeLessThan(storedEndMs)
        await lease.release()
      }),
    )
  },
)
