/** What callers and the doctor report while a replica confirms nothing. */
import assert from 'node:assert/strict'
import { connect, type Holdfast } from 'holdfast'
import { expect, onTestFinished, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { parseClusterNodes } from '../../../../src/stores/redis/replication/witnesses/cluster.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { startReplicas } from '../../../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { codesIn, findingsWithCode } from '../doctor/fixture.ts'

const SLOW = { timeout: 120_000 }
const addressOf = ({ port }: RedisServer): string => `127.0.0.1:${String(port)}`
const failureOf = (call: Promise<unknown>): Promise<string> => call.then(() => 'no failure', String)

function freeze(...servers: readonly RedisServer[]): void {
  for (const server of servers) server.pause()
  onTestFinished(() => servers.filter(({ running }) => running).forEach((server) => server.resume()))
}

async function unmetFinding(holdfast: Holdfast): Promise<string | undefined> {
  const report = await holdfast.doctor({ objects: ['lock'], name: '{a}doctor' })
  expect(report.ok).toBe(false)
  return findingsWithCode(report, 'replication-unmet')[0]?.what
}

test(
  'an unconfirmed write that keeps callers out has an unknown outcome, and others do not wait',
  SLOW,
  async () => {
    await using servers = await startReplicas({ replicas: 1 })
    const [replica] = servers.replicas as [RedisServer]
    await using holdfast = await connect(servers.primary.url, { replication: { timeout: 200 } })
    const [latch, semaphore, permits] = [
      holdfast.countDownLatch('set'),
      holdfast.semaphore('plain', { permits: 5 }),
      holdfast.permitSemaphore('leased', { permits: 5 }),
    ]
    await latch.trySetCount(2)
    const held = holdfast.lock('held')
    await held.acquire({ leaseTime: 600_000 })
    freeze(replica)
    const calls = [
      holdfast.countDownLatch('open').trySetCount(1),
      latch.trySetCount(1),
      semaphore.drain(),
      semaphore.add(-1),
      permits.set(1),
      permits.add(-1),
    ]
    const failure = {
      code: 'HOLDFAST_UNAVAILABLE',
      outcome: 'unknown',
      message: expect.stringContaining(`replica ${addressOf(replica)}`) as unknown,
    }
    expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: failure })))
    expect(await latch.countDown()).toBe(1)
    await Promise.all([semaphore.add(1), permits.add(1), held.requestRelease()])
  },
)

test('a failed call and the doctor name only the replica that is silent or gone', SLOW, async () => {
  await using servers = await startReplicas()
  const [healthy, silent] = servers.replicas
  assert(healthy && silent)
  await using holdfast = await connect(servers.primary.url, { replication: { acks: 2 } })
  const lease = await holdfast.lock('held').acquire({ waitTime: 20_000, leaseTime: 600_000 })
  expect(codesIn(await holdfast.doctor())).not.toContain('replication-unmet')
  const blame = new RegExp(`silent or behind: replica ${addressOf(silent)}(?!,)`)
  freeze(silent)
  for (const isGone of [false, true]) {
    if (isGone) await silent.kill()
    expect(await failureOf(holdfast.lock('a').tryAcquire())).toMatch(blame)
    // This call ends before its first WAIT does.
    expect(await failureOf(holdfast.lock('b').acquire({ waitTime: 500 }))).toMatch(blame)
    expect(await failureOf(lease.extend(900_000))).toMatch(blame)
    expect(await unmetFinding(holdfast)).toMatch(blame)
  }
})

test('a new instance and its doctor name a lost replica and the silent Sentinels', SLOW, async () => {
  await using group = await startSentinelGroup({ noFailover: true })
  const [[, replica], [first, ...silent]] = [group.data, group.sentinels]
  assert(replica && first)
  const url = `redis+sentinel://${group.sentinels.map(addressOf).join()}/${PRIMARY_NAME}`
  await using holdfast = await connect(url, { commandTimeout: 8_000 })
  freeze(...silent)
  await replica.kill()
  const isMissed = async () =>
    String(await first.send('SENTINEL', 'REPLICAS', PRIMARY_NAME)).includes('disconnected')
  await eventually(isMissed, 'the Sentinel misses the replica')
  const names = [`replica ${addressOf(replica)}`, ...silent.map((server) => `Sentinel ${addressOf(server)}`)]
  const blame = `silent or behind: ${names.join(', ')}`
  expect(await failureOf(holdfast.lock('a').tryAcquire())).toContain(blame)
  expect(await unmetFinding(holdfast)).toContain(blame)
})

test("a new instance names a cluster's lost replica", SLOW, async () => {
  await using cluster = await startCluster({ primaries: 2, noFailover: true })
  const [replica] = (await cluster.replicasOf(slotOf('a'))) as [RedisServer]
  const primary = await cluster.primaryOf(slotOf('a'))
  await using holdfast = await connect(`redis+cluster://${addressOf(primary)}`)
  await holdfast.lock('{a}').isLocked()
  // The other primary cannot vouch that there was no failover.
  freeze(await cluster.primaryOf(slotOf('b')))
  await replica.kill()
  await expect(holdfast.lock('{a}').tryAcquire()).rejects.toMatchObject({ acks: 0, wanted: 1 })
  // A new instance learns the name only from an unanswered ping.
  const isMissed = async () =>
    parseClusterNodes(String(await primary.send('CLUSTER', 'NODES'))).some(
      ({ address, pingAtMs }) => address === addressOf(replica) && pingAtMs > 0,
    )
  await eventually(isMissed, 'the primary misses the replica')
  expect(await failureOf(holdfast.lock('{a}').acquire({ waitTime: 6_000 }))).toContain(
    `replica ${addressOf(replica)}`,
  )
})

test('the doctor tells a user who may not write that it could not try a lock, and checks the rest', async () => {
  await using server = await startRedis({ config: ['user default on nopass ~* &* +@all -@write'] })
  await using holdfast = await connect(server.url)
  const report = await holdfast.doctor()
  expect(findingsWithCode(report, 'not-told').map(({ what }) => what)).toContainEqual(
    expect.stringContaining('may not write the trial lock'),
  )
  expect(codesIn(report)).toContain('no-replica')
  expect(codesIn(report)).not.toContain('trial-failed')
})

test("the doctor's trial leaves no lock behind for a user who may not set a TTL", async () => {
  await using server = await startRedis({ config: ['user default on nopass ~* &* +@all -pexpire'] })
  await using holdfast = await connect(server.url)
  await holdfast.doctor({ objects: ['redisGuard'] })
  await eventually(async () => (await server.send('DBSIZE')) === 0, 'the server is empty')
})
