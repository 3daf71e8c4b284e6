/** A replica that joins after somebody has counted them: what is granted from then on must be there, too. */
import type { Holdfast } from 'holdfast'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { VALKEY_GLIDE_2, IOREDIS_6, NODE_REDIS_6 } from '../clients/variants.js'
import { openInstance } from '../doctor/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { startProxy } from '../../../support/proxy.js'
import { waitForReplicas } from '../../../support/replicas.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { countOf } from './stage.js'

const LONG = 60_000
/** A count is believed for a second. */
const OUTDATED_MS = 1_100
const PERMITS = 5

/** What takes one of each, and how many are left of those that can be counted. */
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
  'permit of a lease': async (holdfast, name) => {
    const permits = holdfast.permitSemaphore(name, { permits: PERMITS })
    await permits.acquire()
    return PERMITS - (await permits.available())
  },
  'bare permit': async (holdfast, name) => {
    const permits = holdfast.semaphore(name, { permits: PERMITS })
    await permits.acquire()
    return PERMITS - (await permits.available())
  },
}

async function joined(primary: RedisServer): Promise<RedisServer> {
  const replica = await startRedis({ args: ['--replicaof', `127.0.0.1 ${String(primary.port)}`] })
  await waitForReplicas(primary, 1)
  await sleep(OUTDATED_MS)
  return replica
}

test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
  'over $name the first grant after that waits for it, and is one grant',
  async (variant) => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    const members = await Promise.all(Object.keys(OBJECTS).map(() => openInstance(variant, primary.port)))
    // They have counted none.
    for (const { holdfast } of members) await holdfast.lock('before').using(() => undefined)
    await using replica = await joined(primary)
    const waits = await countOf(primary, 'wait')
    expect(waits).toBe(0)
    let waited = 0
    for (const [i, [name, take]] of Object.entries(OBJECTS).entries()) {
      const holdfast = members[i]?.holdfast
      expect([name, holdfast && (await take(holdfast, name))]).toEqual([name, 1])
      const now = await countOf(primary, 'wait')
      expect([name, now > waited]).toEqual([name, true])
      waited = now
    }
    expect(replica.running).toBe(true)
    for (const one of members) await one[Symbol.asyncDispose]()
  },
  LONG,
)

test(
  'a grant that it has not heard of is none',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    await using one = await openInstance(IOREDIS_6, primary.port, { replication: { timeout: 100 } })
    const lock = one.holdfast.lock('nightly')
    await lock.using(() => undefined)
    await using replica = await joined(primary)
    replica.pause()
    await expect(lock.tryAcquire()).rejects.toMatchObject({ acks: 0, wanted: 1 })
    replica.resume()
    const lease = await lock.acquire({ waitTime: 20_000 })
    await eventually(async () => (await replica.send('EXISTS', 'nightly')) === 1, 'the replica has it')
    expect(await lease.release()).toBe('released')
  },
  LONG,
)

test(
  'it is waited for, too, if the link breaks that it was asked for over',
  async () => {
    await using primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
    const proxy = await startProxy({ port: primary.port })
    await using one = await openInstance(IOREDIS_6, proxy.port)
    const lock = one.holdfast.lock('nightly')
    await lock.using(() => undefined)
    await using replica = await joined(primary)
    // The grant has been answered by then.
    proxy.dropReply(({ request }) => request?.name === 'INFO' && request.argv[1] === 'replication', 1)
    const lease = await lock.acquire({ waitTime: 20_000 })
    expect(await countOf(primary, 'wait')).toBeGreaterThan(0)
    expect([await lease.release(), replica.running]).toEqual(['released', true])
    proxy.close()
  },
  LONG,
)
