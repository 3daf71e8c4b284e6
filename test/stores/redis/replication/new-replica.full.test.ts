/** Grants must also wait for a replica that joins after Holdfast has counted the replicas. */
import type { Holdfast } from 'holdfast'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { VALKEY_GLIDE_2, IOREDIS_6, NODE_REDIS_6 } from '../clients/variants.ts'
import { openInstance } from '../doctor/fixture.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { waitForReplicas, writeThrough } from '../../../support/replicas.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { commandCount } from './fixture.ts'

const TIMEOUT_MS = 60_000
/** The replica count is cached for one second. */
const COUNT_EXPIRY_MS = 1_100
const PERMITS = 5

/** Each function acquires one kind of object, and returns the number of holds or permits taken. */
const OBJECTS: Readonly<Record<string, (holdfast: Holdfast, name: string) => Promise<number>>> = {
  lock: async (holdfast, name) => (await holdfast.lock(name).acquire()).holdCount,
  mutex: async (holdfast, name) => (await holdfast.mutex(name).acquire()).holdCount,
  'fair lock': async (holdfast, name) => (await holdfast.fairLock(name).acquire()).holdCount,
  'fenced lock': async (holdfast, name) => (await holdfast.fencedLock(name).acquire()).holdCount,
  reader: async (holdfast, name) => (await holdfast.readWriteLock(name).read.acquire()).holdCount,
  writer: async (holdfast, name) => (await holdfast.readWriteLock(name).write.acquire()).holdCount,
  'multi-lock': async (holdfast, name) => {
    const members = [holdfast.lock(`{${name}}:1`), holdfast.lock(`{${name}}:2`)]
    return (await holdfast.multiLock(members).acquire()).holdCount
  },
  'leased permit': async (holdfast, name) => {
    const permits = holdfast.permitSemaphore(name, { permits: PERMITS })
    await permits.acquire()
    return PERMITS - (await permits.available())
  },
  'unleased permit': async (holdfast, name) => {
    const permits = holdfast.semaphore(name, { permits: PERMITS })
    await permits.acquire()
    return PERMITS - (await permits.available())
  },
}

async function addReplica(primary: RedisServer): Promise<RedisServer> {
  const replica = await startRedis({ args: ['--replicaof', `127.0.0.1 ${String(primary.port)}`] })
  await waitForReplicas(primary, 1)
  await sleep(COUNT_EXPIRY_MS)
  return replica
}

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'with $name, the first acquire after a replica joins waits for that replica and takes effect only once',
  async (variant) => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    const members = await Promise.all(Object.keys(OBJECTS).map(() => openInstance(variant, primary.port)))
    // Each instance now has a cached count of zero replicas.
    for (const { holdfast } of members) await holdfast.lock('before').using(() => undefined)
    await using replica = await addReplica(primary)
    const waits = await commandCount(primary, 'wait')
    expect(waits).toBe(0)
    let waited = 0
    for (const [i, [name, take]] of Object.entries(OBJECTS).entries()) {
      const holdfast = members[i]?.holdfast
      expect([name, holdfast && (await take(holdfast, name))]).toEqual([name, 1])
      const now = await commandCount(primary, 'wait')
      expect([name, now > waited]).toEqual([name, true])
      waited = now
    }
    expect(replica.running).toBe(true)
    for (const one of members) await one[Symbol.asyncDispose]()
  },
  TIMEOUT_MS,
)

test(
  'a grant fails if a newly joined replica does not acknowledge it',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    await using one = await openInstance(IOREDIS_6, primary.port, { replication: { timeout: 100 } })
    const lock = one.holdfast.lock('nightly')
    await lock.using(() => undefined)
    await using replica = await addReplica(primary)
    replica.pause()
    await expect(lock.tryAcquire()).rejects.toMatchObject({ acks: 0, wanted: 1 })
    replica.resume()
    const lease = await lock.acquire({ waitTime: 20_000 })
    await eventually(async () => (await replica.send('EXISTS', 'nightly')) === 1, 'the replica has the lock')
    expect(await lease.release()).toBe('released')
  },
  TIMEOUT_MS,
)

test(
  'a grant is undone if it cannot be sent again to wait for a newly joined replica',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    using proxy = await startProxy({ port: primary.port })
    await using one = await openInstance(IOREDIS_6, proxy.port)
    const lock = one.holdfast.lock('nightly')
    await lock.using(() => undefined)
    await using _replica = await addReplica(primary)
    await writeThrough(primary, 1, 'SET', 'confirmed', 1)
    // The client's connection stays, but the one for WAIT cannot be opened.
    proxy.refuse()
    await expect(lock.tryAcquire({ leaseTime: 600_000 })).rejects.toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
      message: expect.stringContaining('Cannot open a connection for WAIT') as unknown,
    })
    await eventually(async () => (await primary.send('EXISTS', 'nightly')) === 0, 'the grant is undone')
  },
  TIMEOUT_MS,
)

test(
  'a prolongation fails if a replica that has joined since the grant does not acknowledge it',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    await using one = await openInstance(IOREDIS_6, primary.port, { replication: { timeout: 100 } })
    const lease = await one.holdfast.lock('nightly').acquire({ leaseTime: 600_000 })
    await using replica = await addReplica(primary)
    replica.pause()
    using _resuming = { [Symbol.dispose]: () => replica.resume() }
    await expect(lease.extend(900_000)).rejects.toMatchObject({ acks: 0, wanted: 1 })
  },
  TIMEOUT_MS,
)

test(
  'an acquire waits for a newly joined replica even if the connection breaks while Holdfast is counting the replicas',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    const proxy = await startProxy({ port: primary.port })
    await using one = await openInstance(IOREDIS_6, proxy.port)
    const lock = one.holdfast.lock('nightly')
    await lock.using(() => undefined)
    await using replica = await addReplica(primary)
    // The grant's reply arrives before the reply to INFO.
    proxy.dropReply(({ request }) => request?.name === 'INFO' && request.argv.length === 1, 1)
    const lease = await lock.acquire({ waitTime: 20_000 })
    expect(await commandCount(primary, 'wait')).toBeGreaterThan(0)
    expect([await lease.release(), replica.running]).toEqual(['released', true])
    proxy.close()
  },
  TIMEOUT_MS,
)
