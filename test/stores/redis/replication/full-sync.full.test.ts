/** Replicas that take their first copy of the data: the primary lists them, and WAIT does not count them. */
import type { ReplicationOptions } from 'holdfast'
import { expect, test } from 'vitest'
import { IOREDIS_6, NODE_REDIS_6 } from '../clients/variants.js'
import { codesIn, findingsWithCode, openInstance } from '../doctor/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { waitForReplicas } from '../../../support/replicas.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const LONG = 90_000
/** With this pause after each key the copy is never finished while a test runs. */
const ENDLESS = 10_000_000

/** A primary from which copies take for ever, once they are told to. */
async function startSlow(): Promise<RedisServer> {
  const primary = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] })
  for (let n = 0; n < 20; n += 1) await primary.send('SET', `data:${String(n)}`, n)
  return primary
}

function follow(primary: RedisServer): Promise<RedisServer> {
  return startRedis({ args: ['--replicaof', `127.0.0.1 ${String(primary.port)}`] })
}

async function copies(primary: RedisServer): Promise<void> {
  const begun = async (): Promise<boolean> =>
    /state=(?!online)/.test(String(await primary.send('INFO', 'replication')))
  await eventually(begun, 'a replica that takes its copy')
}

async function takes(primary: RedisServer, replication: ReplicationOptions | undefined): Promise<void> {
  await using one = await openInstance(IOREDIS_6, primary.port, { replication })
  const lease = await one.holdfast.lock('orders').acquire({ waitTime: 20_000 })
  expect(await lease.release()).toBe('released')
}

const BY_COUNT: readonly (ReplicationOptions | undefined)[] = [
  undefined,
  { acks: 'majority' },
  { acks: 'all' },
]

test.each(BY_COUNT)(
  'with replication %j locks are had while the only replica takes its first copy',
  async (replication) => {
    await using primary = await startSlow()
    await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', ENDLESS)
    await using replica = await follow(primary)
    await copies(primary)
    await takes(primary, replication)
    expect(replica.running).toBe(true)
  },
  LONG,
)

test(
  "with 'all' locks are had while one replica is in step and another one takes its first copy",
  async () => {
    await using primary = await startSlow()
    await using first = await follow(primary)
    await waitForReplicas(primary, 1)
    await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', ENDLESS)
    await using second = await follow(primary)
    await copies(primary)
    await takes(primary, { acks: 'all' })
    expect([first.running, second.running]).toEqual([true, true])
  },
  LONG,
)

test(
  'a replica that was known and has to take a new copy is waited for no longer',
  async () => {
    await using primary = await startSlow()
    await using replica = await follow(primary)
    await waitForReplicas(primary, 1)
    await using one = await openInstance(NODE_REDIS_6, primary.port)
    const lock = one.holdfast.lock('orders')
    await lock.using(() => undefined)
    await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', ENDLESS)
    await replica.restart()
    await copies(primary)
    expect(await (await lock.acquire({ waitTime: 20_000 })).release()).toBe('released')
  },
  LONG,
)

test(
  'a replica that takes its copy is none of those that a number asks for, and the doctor says so',
  async () => {
    await using primary = await startSlow()
    await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', ENDLESS)
    await using replica = await follow(primary)
    await copies(primary)
    await using one = await openInstance(IOREDIS_6, primary.port, { replication: { acks: 1, timeout: 100 } })
    await expect(one.holdfast.lock('orders').tryAcquire()).rejects.toMatchObject({ acks: 0, wanted: 1 })
    const report = await one.holdfast.doctor()
    expect(codesIn(report)).not.toContain('no-replica')
    expect(findingsWithCode(report, 'replication-unmet')[0]?.what).toMatch(/asks for 1 replicas, and 0 /)
    expect(findingsWithCode(report, 'replica-behind')[0]?.what).toContain(String(replica.port))
  },
  LONG,
)
