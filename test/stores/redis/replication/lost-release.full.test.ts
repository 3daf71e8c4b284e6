/** A primary accepts releases after its replica has been promoted, as during SENTINEL FAILOVER. */
import { expect, test, vi } from 'vitest'
import { createHoldfast, ManualClock, type HoldfastOptions } from '../../../../src/index.ts'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { RedisEngine } from '../../../../src/stores/redis/engine.ts'
import { fencedPass, lockPass, multiRelease } from '../../../../src/stores/redis/scripts.ts'
import { systemClock } from '../../../../src/util/clock.ts'
import { CLIENTS } from '../../../contract/clients.ts'
import { untilQueueSleeps } from '../../../contract/events.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startReplicas } from '../../../support/replicas.ts'
import type { RedisServer } from '../../../support/server.ts'

const PASS_SCRIPTS = [lockPass.script.sha, fencedPass.script.sha]
/** No lock expires during a test. */
const LONG_TIMEOUTS = { lockWatchdogTimeout: 600_000, commandTimeout: 20_000, identity: false } as const

async function setUp(library: keyof typeof CLIENTS = 'ioredis 5', options: HoldfastOptions = {}) {
  const servers = await startReplicas({ replicas: 1 })
  const { primary } = servers
  const [successor] = servers.replicas as [RedisServer]
  const address = await startProxy({ port: primary.port })
  const client = await CLIENTS[library].open({ kind: 'server', port: address.port })
  const holdfast = createHoldfast(client.raw, { ...LONG_TIMEOUTS, ...options })
  return {
    holdfast,
    client,
    primary,
    address,
    successor,
    promote: () => successor.send('REPLICAOF', 'NO', 'ONE'),
    async reconnectTo(server: RedisServer) {
      address.retarget(server.port)
      await primary.send('CLIENT', 'KILL', 'TYPE', 'normal')
    },
    async [Symbol.asyncDispose]() {
      await holdfast.close({ drain: 0 })
      client.destroy()
      address.close()
      await servers[Symbol.asyncDispose]()
    },
  }
}

test.for(['ioredis 5', 'node-redis 6'] as const)(
  'releases that only the old primary got are repeated on the new one, with %s',
  async (library) => {
    await using setup = await setUp(library)
    const { holdfast, successor } = setup
    const leases = [
      await holdfast.lock('minimum').acquire({ minHold: 300_000 }),
      await holdfast.lock('lock').acquire(),
      await holdfast.fairLock('fair').acquire(),
      await holdfast.readWriteLock('read').read.acquire(),
      await holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]).acquire(),
      await holdfast.permitSemaphore('permits', { permits: 1 }).acquire(),
      await holdfast.semaphore('plain', { permits: 1 }).acquire(),
    ]
    await holdfast.lock('held').acquire()
    await setup.promote()
    for (const lease of leases) expect(await lease.release()).toBe('released')
    await setup.reconnectTo(successor)
    await eventually(
      async () => (await successor.send('GET', 'plain')) === '1',
      'the last release is repeated',
    )
    await eventually(
      async () => (await successor.send('EXISTS', 'lock', 'fair', 'read', 'a', 'b')) === 0,
      'the locks are free',
    )
    await eventually(async () => (await successor.send('GET', 'permits')) === '1', 'the permit is free')
    await eventually(
      async () => Number(await successor.send('PTTL', 'minimum')) <= 300_000,
      'only the minimum hold remains',
    )
    expect(await successor.send('EXISTS', 'held', 'minimum')).toBe(2)
  },
)

test('every member of a multi-lock is freed, also if its release took several commands', async () => {
  await using setup = await setUp()
  const { holdfast, successor } = setup
  const names = ['a1', 'a2', 'b1', 'b2']
  const lease = await holdfast.multiLock(names.map((name) => holdfast.lock(name))).acquire()
  await setup.promote()
  // As behind a proxy that enforces hash slots, only some names may share a command.
  using batchKey = vi.spyOn(RedisEngine.prototype, 'batchKey')
  batchKey.mockImplementation((name) => name.charAt(0))
  await lease.release()
  expect(setup.address.count(({ argv }) => argv[1] === multiRelease.script.sha)).toBe(2)
  await setup.reconnectTo(successor)
  await eventually(async () => (await successor.send('EXISTS', ...names)) === 0, 'the members are free')
})

test('a release by id is repeated', async () => {
  await using setup = await setUp()
  const { holdfast, successor } = setup
  const permits = holdfast.permitSemaphore('permits', { permits: 1 })
  const { ids } = await permits.acquire({ leaseTime: 600_000 })
  await setup.promote()
  await permits.releaseAll(ids)
  await setup.reconnectTo(successor)
  await eventually(async () => (await successor.send('GET', 'permits')) === '1', 'the permit is free')
})

test.for(['lock', 'fencedLock'] as const)(
  'a %s whose hand-off only the old primary got is freed',
  async (kind) => {
    // A hand-off must follow its grant closely, so the clock stands still.
    const clock = new ManualClock()
    await using setup = await setUp('ioredis 5', { clock, replication: { acks: 1, timeout: 2_000 } })
    const { holdfast, address, successor } = setup
    const lock = holdfast[kind]('a')
    // A grant that had to load its script was sent twice, and is not handed off.
    await lock.using(() => undefined)
    const lease = await lock.acquire()
    const abort = new AbortController()
    const waiter = lock.acquire({ leaseTime: 600_000, signal: abort.signal }).catch(() => undefined)
    await untilQueueSleeps({ until: eventually }, 'a')
    await setup.promote()
    await lease.release()
    expect(address.count(({ argv }) => PASS_SCRIPTS.includes(argv[1] ?? ''))).toBeGreaterThan(0)
    abort.abort()
    await waiter
    await setup.reconnectTo(successor)
    await eventually(async () => (await successor.send('EXISTS', 'a')) === 0, 'the lock is free')
  },
)

test('a repeat that finds no holder is sent only once', async () => {
  await using setup = await setUp()
  const { holdfast, address, primary } = setup
  await holdfast.lock('once').using(() => undefined)
  const countScripts = () =>
    address.count(({ name, argv }) => name.startsWith('EVAL') && argv.includes('once'))
  const before = countScripts()
  await setup.reconnectTo(primary)
  await eventually(() => countScripts() > before, 'the release is repeated')
  for (let round = 0; round < 3; round++) await holdfast.lock('later').using(() => undefined)
  expect(countScripts()).toBe(before + 1)
})

test('a repeated release adds no permit on a server that lacks its acquire', async () => {
  await using setup = await setUp()
  const { holdfast, successor } = setup
  const leases = [
    await holdfast.semaphore('plain', { permits: 1 }).acquire(),
    await holdfast.lock('last').acquire(),
  ]
  await setup.promote()
  for (const lease of leases) await lease.release()
  for (const key of (await successor.send('KEYS', '*plain*')) as string[]) await successor.send('DEL', key)
  await successor.send('SET', 'plain', 1)
  await setup.reconnectTo(successor)
  await eventually(async () => (await successor.send('EXISTS', 'last')) === 0, 'the releases are repeated')
  expect(await holdfast.semaphore('plain').available()).toBe(1)
})

test('an owner whose release may be repeated does not get that lock again', async () => {
  await using setup = await setUp()
  const replication = { acks: undefined, timeoutMs: 10_000, renewals: true }
  const options = { clock: systemClock, subscriber: undefined, replication }
  const engine = new RedisEngine(createAdapter(setup.client.raw), options)
  const owner = 'o:1'
  const acquire = (name: string) =>
    engine.execute({ op: 'lock.acquire', name, owner, count: 1, leaseMs: 600_000 }, newDelivery())
  await acquire('vote')
  await engine.execute({ op: 'lock.release', name: 'vote', owner, keepMs: 0, tombstoneMs: 0 }, newDelivery())
  const replies = [await acquire('vote'), await acquire('other')]
  await engine.close()
  expect(replies).toMatchObject([{ outcome: 'dead' }, { outcome: 'granted' }])
})
