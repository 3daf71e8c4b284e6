/** Since Redis 7.2, WAIT covers only the writes of its own connection, so a grant that is resent must write again. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { startProxy } from '../../../support/proxy.ts'
import { raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

/** The two copies must run in the same millisecond, which nearly every round achieves. */
const ROUNDS = 10

const GRANTS: Readonly<Record<string, (holdfast: Holdfast) => Promise<unknown>>> = {
  lock: (holdfast) => holdfast.lock('x').acquire(),
  mutex: (holdfast) => holdfast.mutex('x').acquire(),
  'fair lock': (holdfast) => holdfast.fairLock('x').acquire(),
  'fenced lock': (holdfast) => holdfast.fencedLock('x').acquire(),
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]).acquire(),
  'read lock': (holdfast) => holdfast.readWriteLock('x').read.acquire(),
  'write lock': (holdfast) => holdfast.readWriteLock('x').write.acquire(),
  permit: (holdfast) => holdfast.permitSemaphore('x', { permits: 1 }).acquire(),
  'endless permit': (holdfast) =>
    holdfast.permitSemaphore('x', { permits: 1 }).acquire({ leaseTime: Number.MAX_SAFE_INTEGER }),
  semaphore: (holdfast) => holdfast.semaphore('x', { permits: 1 }).acquire(),
  'detached lease': async (holdfast) => (await holdfast.lock('x').acquire()).detach({ leaseTime: 60_000 }),
}

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())

test.for(Object.entries(GRANTS))('the repeated grant of the %s writes again', async ([, grant]) => {
  await server.send('FLUSHALL')
  using proxy = await startProxy({ port: server.port })
  await using connection = await raw(server.port)
  const holdfast = await connect(proxy.url, { identity: false })
  await grant(holdfast)
  const scripts = proxy.requests.filter(({ name }) => name === 'EVALSHA').map(({ argv }) => argv)
  await holdfast.close({ drain: 0 })
  const countWrites = async () =>
    Number(
      /rdb_changes_since_last_save:(\d+)/.exec(String(await connection.command('INFO', 'persistence')))?.[1],
    )
  const send = (argv: readonly string[] = []) => connection.command(...argv)
  for (let round = 0; round < ROUNDS; round++) {
    await connection.command('FLUSHALL')
    const [, before, , after] = await Promise.all([
      Promise.all(scripts.map(send)),
      countWrites(),
      send(scripts.at(-1)),
      countWrites(),
    ])
    expect(after).toBeGreaterThan(before)
  }
})
