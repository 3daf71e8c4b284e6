import { connect } from 'holdfast'
import { expect, test } from 'vitest'
import { eventually } from '../../../support/eventually.js'
import { startRedis } from '../../../support/server.js'

const OPTIONS = { leaseTime: 600_000 } as const

test('the pause after a restart takes nothing from a lease', { timeout: 60_000 }, async () => {
  await using server = await startRedis()
  await using holdfast = await connect(server.url, {
    commandTimeout: 30_000,
    lockWatchdogTimeout: OPTIONS.leaseTime,
  })
  await holdfast.lock('before').using(() => undefined)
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
  const startedAtMs = Date.now()
  await Promise.all(
    objects.map(async ([name, object, storedEnd]) => {
      const lease = await object.acquire(OPTIONS)
      const endMs = Date.now() + lease.remaining
      // A lease ends 1 % early, to allow for the drift of clocks.
      const beginMs = endMs - OPTIONS.leaseTime * 0.99
      expect(beginMs - startedAtMs, name).toBeGreaterThan(1_500)
      expect(Number(await storedEnd(name)) - OPTIONS.leaseTime - startedAtMs, name).toBeGreaterThan(1_500)
      await lease.release()
    }),
  )
})
