/**
 * Redis 8.12 protects blessed keys from eviction. On an older server, these tests check that nothing tries to bless.
 * Set `HOLDFAST_REDIS_SERVER` to run them on a newer one.
 */
import { connect, type Holdfast } from 'holdfast'
import { expect, onTestFinished, test } from 'vitest'
import { withBlessing } from '../../../../src/stores/redis/script.ts'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { startRedis } from '../../../support/server.ts'
import { OBJECTS } from './objects.ts'

async function start(...config: string[]) {
  const server = await startRedis({ config: ['maxmemory-policy allkeys-lru', ...config] })
  onTestFinished(() => server.stop())
  const hasBless = String(await server.send('INFO')).includes('blessed_keys:')
  const open = async (options = {}): Promise<Holdfast> => {
    const holdfast = await connect(`redis://127.0.0.1:${server.port}`, { identity: false, ...options })
    onTestFinished(() => holdfast.close({ drain: 0 }))
    return holdfast
  }
  const stats = async (): Promise<string> => String(await server.send('INFO', 'everything'))
  /** Expects that exactly the keys which match are blessed, or that an older server was sent no script that blesses. */
  const expectBlessed = async (pattern: RegExp): Promise<void> => {
    if (!hasBless) {
      const variants = Object.values(scripts).map(({ script }) => withBlessing(script))
      const digests = variants.filter(({ source }) => source.includes('isBlessing')).map(({ sha }) => sha)
      expect(await server.send('SCRIPT', 'EXISTS', ...digests)).not.toContain(1)
      return
    }
    const keys = String(await server.send('KEYS', '*')).split(',')
    for (const key of keys)
      expect(String(await server.send('BLESS', 'GET', key)), key).toBe(pattern.test(key) ? 'NO-EVICT' : '')
  }
  return { server, hasBless, open, stats, expectBlessed }
}

const HELD = /^a(:\d)?$|:rwlock_timeout:|^\{a\}:timeout$/
const TAKES: typeof OBJECTS = {
  ...OBJECTS,
  semaphore: (holdfast, name) => holdfast.semaphore(name, { permits: 2 }).tryAcquire(),
  'second reader': (holdfast, name) =>
    holdfast
      .readWriteLock(name)
      .read.acquire()
      .then(() => holdfast.readWriteLock(name).read.tryAcquire()),
}

test.each(Object.entries(TAKES))(
  "a %s blesses its keys, also as an instance's first grant",
  async (_, take) => {
    const { server, open, expectBlessed } = await start()
    const holdfast = await open()
    for (let round = 0; round < 2; round++) {
      await server.send('FLUSHALL')
      expect(await take(holdfast, 'a')).not.toBeNull()
      await expectBlessed(HELD)
    }
  },
)

test('the key of counter tokens is blessed', async () => {
  const { open, expectBlessed } = await start()
  await (await open({ fencingTokens: 'counter' })).fencedLock('a').acquire()
  await expectBlessed(/^a$|token/)
})

test.each(['lock', 'fencedLock', 'fairLock', 'mutex'] as const)(
  'a %s stays blessed for its next holder',
  async (kind) => {
    const { open, expectBlessed } = await start()
    const lock = (await open())[kind]('a')
    const first = await lock.acquire()
    const next = lock.acquire()
    await first.release()
    await next
    await expectBlessed(HELD)
  },
)

// Whether a release becomes a hand-off depends on timing, so these run the scripts directly.
test.each([
  ['lock', scripts.lockPass.script, ['a', 'tombstone', 'reservation']],
  ['fencedLock', scripts.fencedPass.script, ['a', 'tombstone', 'token', 'reservation']],
] as const)('a %s stays blessed through a hand-off', async (kind, script, keys) => {
  const { server, hasBless, open, expectBlessed } = await start()
  const { owner } = await (await open())[kind]('a').acquire()
  const { source } = hasBless ? withBlessing(script) : script
  await server.send('EVAL', source, keys.length, ...keys, owner, 'next', 60_000, 0, 'clock')
  expect(await server.send('HKEYS', 'a')).toEqual(['next'])
  await expectBlessed(HELD)
})

test('a lock stays blessed when a new instance adopts it', async () => {
  const { open, expectBlessed } = await start()
  const lease = await (await open()).lock('a').acquire()
  await (await open()).adopt(await lease.detach({ leaseTime: 60_000 }))
  await expectBlessed(HELD)
})

test.each(['read', 'write'] as const)("a %s lock's minimum hold is blessed", async (side) => {
  const { open, expectBlessed } = await start()
  await (await open()).readWriteLock('a')[side].using({ minHold: 60_000 }, () => undefined)
  await expectBlessed(HELD)
})

test("the application's data under a lock's key can be evicted after the release", async () => {
  const { server, open, expectBlessed } = await start()
  await (await open()).lock('a').using(() => server.send('HSET', 'a', 'plan', 'paid'))
  await expectBlessed(/^$/)
})

test.each(['lock', 'fairLock', 'fencedLock', 'spinLock', 'mutex', 'read', 'write'] as const)(
  'a value that the application has set over a lock (%s) can be evicted after the release',
  async (kind) => {
    const { server, open, expectBlessed } = await start()
    const holdfast = await open()
    const lease = await (
      kind === 'read' || kind === 'write' ? holdfast.readWriteLock('a')[kind] : holdfast[kind]('a')
    ).acquire()
    await server.send('SET', 'a', 'cached')
    await lease.release()
    // A reader's own key ends with its lease.
    await expectBlessed(/:rwlock_timeout:/)
  },
)

test.each(['lock', 'mutex'] as const)('so can one that a renewal finds over a %s', async (kind) => {
  const { server, open, expectBlessed } = await start()
  const lease = await (await open())[kind]('a').acquire()
  await server.send('SET', 'a', 'cached')
  await expect(lease.extend(60_000)).rejects.toThrow()
  await expectBlessed(/^$/)
})

test.each(['maxmemory-policy noeviction', 'user default on nopass ~* &* +@all -@dangerous +info +acl +keys'])(
  'with "%s", locks are granted without BLESS',
  async (setting) => {
    const { server, open, stats } = await start(setting)
    const holdfast = await open()
    for (const [kind, take] of Object.entries(OBJECTS)) expect(await take(holdfast, kind)).not.toBeNull()
    expect(await stats()).not.toMatch(/cmdstat_bless/)
    expect(String(await server.send('ACL', 'LOG'))).not.toMatch(/bless/)
  },
)

test('a script that blesses also runs on a node without BLESS', async () => {
  const { server, stats } = await start()
  const { source } = withBlessing(scripts.mutexAcquire.script)
  expect(source).not.toBe(scripts.mutexAcquire.script.source)
  expect(await server.send('EVAL', source, 4, 'a', 'b', 'c', 'd', 'owner', 60_000, 0, '')).toBe(1)
  expect(await stats()).not.toMatch(/errorstat_ERR/)
})
