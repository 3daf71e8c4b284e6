/** With no options, only whoever decides failovers may lower the number of replicas that a write waits for. */
import assert from 'node:assert/strict'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { connect, createHoldfast, type Holdfast, type HoldfastOptions } from 'holdfast'
import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import type { ClientName } from '../../../contract/plan.ts'
import type { Endpoint } from '../../../contract/topologies.ts'
import { HoldfastGroup, LIBRARIES } from '../../../faults/support/clients.ts'
import { makeCertificates } from '../../../support/access.ts'
import { startCluster } from '../../../support/cluster.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startReplicas, waitForReplicas, writeThrough } from '../../../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { commandCount } from './fixture.ts'

const PATIENT = { waitTime: 40_000 }
/** Long enough for a witness to write off a replica, if it could. */
const PAST_THE_MARGINS = { waitTime: 7_000 }
/** The replica count is cached for one second. */
const COUNT_EXPIRY_MS = 1_100
const REFUSED = { code: expect.stringMatching(/^HOLDFAST_(REPLICATION|UNAVAILABLE)$/) as unknown }

async function open(
  client: ClientName,
  endpoint: Endpoint,
  options: HoldfastOptions = {},
): Promise<Holdfast> {
  const group = new HoldfastGroup()
  onTestFinished(() => group[Symbol.asyncDispose]())
  return group.open(client, endpoint, options)
}

async function findingCodes(holdfast: Holdfast): Promise<readonly string[]> {
  return (await holdfast.doctor()).findings.map(({ code }) => code)
}

async function untilListed(primary: RedisServer, replicas: number): Promise<void> {
  const isListed = async () =>
    String(await primary.send('INFO')).includes(`connected_slaves:${String(replicas)}`)
  await eventually(isListed, `the primary lists ${String(replicas)} replicas`)
}

describe('with Sentinels', { timeout: 120_000 }, () => {
  const endpointOf = ({ sentinels }: SentinelGroup): Endpoint => ({
    kind: 'sentinel',
    ports: sentinels.map(({ port }) => port),
    name: PRIMARY_NAME,
  })

  test.for(LIBRARIES)(
    'and %s, a missing replica is awaited until half of them write it off',
    async (client) => {
      await using group = await startSentinelGroup({ noFailover: true })
      const [primary, replica] = group.data
      assert(primary !== undefined && replica !== undefined)
      const holdfast = await open(client, endpointOf(group))
      const byMajority = await open(client, endpointOf(group), { replication: { acks: 'majority' } })
      const lease = await holdfast.lock('held').acquire({ ...PATIENT, leaseTime: 600_000 })
      const cutOff = group.sentinels.slice(1)
      for (const sentinel of cutOff) sentinel.pause()
      await replica.kill()
      await untilListed(primary, 1)

      await expect(holdfast.lock('free').acquire(PAST_THE_MARGINS)).rejects.toMatchObject(REFUSED)
      await expect(lease.extend(900_000)).rejects.toMatchObject(REFUSED)
      expect(await findingCodes(holdfast)).toContain('replication-unmet')
      expect((await byMajority.lock('other').acquire(PATIENT)).held).toBe(true)

      for (const sentinel of cutOff) sentinel.resume()
      expect((await holdfast.lock('free').acquire(PATIENT)).held).toBe(true)
    },
  )

  test('that have moved to other addresses, the peers of the last configured one write off a replica', async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    using first = await startProxy({ port: group.sentinels[0]?.port ?? 0 })
    using second = await startProxy({ port: group.sentinels[1]?.port ?? 0 })
    const ports = [group.sentinels[2]?.port ?? 0, first.port, second.port]
    const holdfast = await open('ioredis 6', { kind: 'sentinel', ports, name: PRIMARY_NAME })
    await holdfast.lock('first').using(PATIENT, () => undefined)
    for (const oldAddress of [first, second]) oldAddress.refuse()
    for (const oldAddress of [first, second]) oldAddress.cutAll()
    await group.data[1]?.kill()
    expect((await holdfast.lock('free').acquire(PATIENT)).held).toBe(true)

    const newcomer = await open('ioredis 6', { kind: 'sentinel', ports, name: PRIMARY_NAME })
    const isWrittenOffByAll = async () => {
      const lists = await Promise.all(
        group.sentinels.map((one) => one.send('SENTINEL', 'REPLICAS', PRIMARY_NAME)),
      )
      return lists.every((list) => /last-ok-ping-reply,([7-9]\d{3}|\d{5})/.test(String(list)))
    }
    await eventually(isWrittenOffByAll, 'the replica has been silent for 7 s', 30_000)
    expect(await newcomer.lock('at the first attempt').tryAcquire()).not.toBeNull()
  })

  test('that need TLS, Holdfast reaches them with the settings of either library', async () => {
    const tls = await makeCertificates()
    await using group = await startSentinelGroup({ noFailover: true, access: { tls } })
    const nodes = group.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }))
    const trust = { ca: tls.ca }
    const ioredis = new Redis({
      name: PRIMARY_NAME,
      sentinels: nodes,
      tls: trust,
      sentinelTLS: trust,
      enableTLSForSentinelMode: true,
    })
    onTestFinished(() => ioredis.disconnect())
    const options = { socket: { tls: true, ...trust } } as const
    const nodeRedis = createSentinel({
      name: PRIMARY_NAME,
      sentinelRootNodes: nodes,
      sentinelClientOptions: options,
      nodeClientOptions: options,
    })
    await nodeRedis.on('error', () => undefined).connect()
    onTestFinished(() => nodeRedis.destroy())
    for (const client of [ioredis, nodeRedis]) {
      await using holdfast = createHoldfast(client)
      // Behind one address, the doctor would note that a grant waits for only one of the replicas.
      expect(await findingCodes(holdfast)).not.toContain('replication-any')
    }
  })

  test("a replica that loads a snapshot beside others does not fail a new process's first attempt", async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    const primary = await group.primary()
    await primary.send('DEBUG', 'POPULATE', 200)
    await writeThrough(primary, 2, 'SET', 'confirmed', 1)
    const loading = await startRedis({ args: ['--key-load-delay', '500000'] })
    onTestFinished(async () => {
      await loading.kill()
      await loading.stop()
    })
    // A server that is loading answers nothing, so it must have started first.
    await loading.send('REPLICAOF', '127.0.0.1', primary.port)
    await waitForReplicas(primary, 3)
    const holdfast = await open('ioredis 6', endpointOf(group), { commandTimeout: 30_000 })
    expect(await holdfast.lock('a').tryUsing(() => 'ran')).toMatchObject({ value: 'ran' })
    expect(await primary.send('INFO', 'replication')).toContain('state=online,offset=0')
  })

  test('a replica that follows another replica is written off', async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    const [primary, first, second] = group.data
    assert(primary !== undefined && first !== undefined && second !== undefined)
    // For this long, Sentinels leave a replica with the server that it follows.
    for (const sentinel of group.sentinels)
      await sentinel.send('SENTINEL', 'SET', PRIMARY_NAME, 'failover-timeout', 600_000)
    const holdfast = await open('ioredis 6', endpointOf(group))
    await holdfast.lock('first').using(PATIENT, () => undefined)
    await second.send('REPLICAOF', '127.0.0.1', first.port)
    await untilListed(primary, 1)
    expect((await holdfast.lock('free').acquire(PATIENT)).held).toBe(true)
  })

  test('that have never answered Holdfast, the rule for one address applies', async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    const holdfast = await open('node-redis 6', endpointOf(group))
    for (const server of [...group.sentinels, ...group.data.slice(2)]) server.pause()
    expect((await holdfast.lock('a').acquire(PATIENT)).held).toBe(true)
    for (const server of [...group.sentinels, ...group.data.slice(2)]) server.resume()
  })

  test('that have answered before, their silence writes off no replica', async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    const holdfast = await open('node-redis 6', endpointOf(group))
    await holdfast.lock('a').using(PATIENT, () => undefined)
    for (const server of [...group.sentinels, ...group.data.slice(2)]) server.pause()
    await expect(holdfast.lock('b').acquire({ waitTime: 10_000 })).rejects.toMatchObject(REFUSED)
    for (const server of [...group.sentinels, ...group.data.slice(2)]) server.resume()
  })

  test('that refuse to name the replicas, the rule for one address applies', async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    for (const sentinel of group.sentinels)
      await sentinel.send('ACL', 'SETUSER', 'default', '-sentinel|replicas')
    const [, first, second] = group.data
    const holdfast = await open('ioredis 6', endpointOf(group))
    first?.pause()
    expect((await holdfast.lock('a').acquire(PATIENT)).held).toBe(true)
    second?.pause()
    await expect(holdfast.lock('b').tryAcquire()).rejects.toMatchObject(REFUSED)
    for (const replica of [first, second]) replica?.resume()
    expect(await findingCodes(holdfast)).toContain('no-witness')
  })

  test("that need a password, Holdfast logs in with the client's, and keeps no connection to them", async () => {
    await using group = await startSentinelGroup({ noFailover: true })
    for (const sentinel of group.sentinels) {
      await sentinel.send('ACL', 'SETUSER', 'app', 'on', '>secret', '+@all', '&*')
      await sentinel.send('ACL', 'SETUSER', 'default', '-sentinel|replicas')
    }
    const sentinels = group.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }))
    const client = new Redis({
      name: PRIMARY_NAME,
      sentinels,
      sentinelUsername: 'app',
      sentinelPassword: 'secret',
    })
    onTestFinished(() => client.disconnect())
    await using holdfast = createHoldfast(client)
    await holdfast.lock('a').using(PATIENT, () => undefined)
    expect(await findingCodes(holdfast)).not.toContain('no-witness')
    const areClosed = async () => {
      await holdfast.lock('a').using(PATIENT, () => undefined)
      const lists = await Promise.all(group.sentinels.map((sentinel) => sentinel.send('CLIENT', 'LIST')))
      return !lists.join().includes('user=app')
    }
    await eventually(areClosed, 'the connections to the Sentinels close')
  })
})

describe('in a cluster', { timeout: 120_000 }, () => {
  test.for([...LIBRARIES, 'valkey-glide 2'] as const)(
    'with %s, a missing replica is awaited until another primary answers',
    async (client) => {
      await using cluster = await startCluster({ noFailover: true })
      const slot = slotOf('a')
      const [primary, [replica]] = [await cluster.primaryOf(slot), await cluster.replicasOf(slot)]
      const holdfast = await open(client, { kind: 'cluster', port: cluster.portOf(primary) })
      await holdfast.lock('{a}first').acquire({ ...PATIENT, leaseTime: 600_000 })
      const cutOff = cluster.nodes.filter((node) => node !== primary && node !== replica)
      for (const node of cutOff) node.pause()
      await replica?.kill()
      await untilListed(primary, 0)

      await expect(holdfast.lock('{a}free').acquire(PAST_THE_MARGINS)).rejects.toMatchObject(REFUSED)

      for (const node of cutOff) node.resume()
      expect((await holdfast.lock('{a}free').acquire(PATIENT)).held).toBe(true)
    },
  )

  test.for([...LIBRARIES, 'valkey-glide 2'] as const)(
    'with %s, a first grant finds the successor of a demoted primary',
    async (client) => {
      await using cluster = await startCluster({ noFailover: true })
      const holdfast = await open(client, { kind: 'cluster', port: cluster.port })
      await holdfast.lock('a').isLocked()
      await cluster.failover(slotOf('a'))
      expect((await holdfast.lock('a').acquire({ waitTime: 15_000 })).held).toBe(true)
    },
  )

  test('a user without CLUSTER NODES gets locks, which wait for the replica', async () => {
    await using cluster = await startCluster({ noFailover: true })
    for (const node of cluster.nodes) await node.send('ACL', 'SETUSER', 'default', '-cluster|nodes')
    const holdfast = await open('ioredis 6', { kind: 'cluster', port: cluster.port })
    await holdfast.lock('a').using(PATIENT, () => undefined)
    expect(await commandCount(await cluster.primaryOf(slotOf('a')), 'wait')).toBeGreaterThan(0)
    expect(await findingCodes(holdfast)).toContain('no-witness')
  })
})

describe('behind one address', { timeout: 120_000 }, () => {
  test('an old primary grants and renews nothing once the address leads to its promoted replica', async () => {
    await using servers = await startReplicas({ replicas: 1 })
    const [replica] = servers.replicas
    assert(replica !== undefined)
    using address = await startProxy({ port: servers.primary.port })
    // This client stays on the old primary, because Holdfast does not reconnect node-redis.
    const holdfast = await open('node-redis 6', { kind: 'server', port: address.port })
    const lease = await holdfast.lock('held').acquire({ ...PATIENT, leaseTime: 600_000 })
    await replica.send('REPLICAOF', 'NO', 'ONE')
    address.retarget(replica.port)
    await untilListed(servers.primary, 0)

    const moved = {
      code: 'HOLDFAST_UNAVAILABLE',
      message: expect.stringMatching(/leads to another server\. Reconnect/) as unknown,
    }
    await expect(holdfast.lock('free').acquire(PAST_THE_MARGINS)).rejects.toMatchObject(REFUSED)
    await expect(holdfast.lock('other').tryAcquire()).rejects.toMatchObject(moved)
    await expect(lease.extend(900_000)).rejects.toMatchObject(moved)
  })

  test('a primary whose replica has died goes on, even if it refuses new logins', async () => {
    await using servers = await startReplicas({ replicas: 1 })
    const holdfast = await open('ioredis 6', { kind: 'server', port: servers.primary.port })
    await holdfast.lock('first').using(PATIENT, () => undefined)
    await servers.primary.send('CONFIG', 'SET', 'requirepass', 'rotated')
    await servers.replicas[0]?.kill()
    expect((await holdfast.lock('free').acquire(PATIENT)).held).toBe(true)
  })

  test('a primary whose replica has died goes on while it is full, although a client cannot read that reply', async () => {
    const tls = await makeCertificates()
    await using servers = await startReplicas({ replicas: 1, access: { tls } })
    const client = new Redis({ host: '127.0.0.1', port: servers.primary.port, tls: { ca: tls.ca } })
    onTestFinished(() => client.disconnect())
    await using holdfast = createHoldfast(client)
    await holdfast.lock('first').using(PATIENT, () => undefined)
    await servers.primary.send('CONFIG', 'SET', 'maxclients', 1)
    await servers.replicas[0]?.kill()
    expect(await holdfast.lock('free').using({ waitTime: 15_000 }, () => 'ran')).toBe('ran')
  })

  test('a primary whose replica has died goes on, even if a new connection takes longer than a command may', async () => {
    await using servers = await startReplicas({ replicas: 1 })
    await servers.replicas[0]?.kill()
    await untilListed(servers.primary, 0)
    using address = await startProxy({ port: servers.primary.port })
    const holdfast = await open(
      'node-redis 6',
      { kind: 'server', port: address.port },
      { commandTimeout: 500 },
    )
    address.delayReplies(1_000, 'HELLO')
    const isGranted = () =>
      holdfast
        .lock('a')
        .using({ waitTime: 2_000 }, () => true)
        .catch(() => false)
    await eventually(isGranted, 'the lock is granted', 30_000)
  })

  test('a prolongation awaits neither the count of the replicas nor NOSCRIPT, so that it needs one turn of the event loop', async () => {
    await using servers = await startReplicas({ replicas: 1 })
    using address = await startProxy({ port: servers.primary.port })
    const holdfast = await open(
      'ioredis 6',
      { kind: 'server', port: address.port },
      { commandTimeout: 60_000 },
    )
    const lease = await holdfast.lock('a').acquire({ leaseTime: 600_000 })
    await sleep(COUNT_EXPIRY_MS)
    const evalshas = await commandCount(servers.primary, 'evalsha')
    const counts = address.holdRequests('INFO')
    const extension = lease.extend(900_000)
    const isProlonged = async () => Number(await servers.primary.send('PTTL', 'a')) > 600_000
    await eventually(isProlonged, 'the server has prolonged the lock')
    counts.release()
    await extension
    expect(await commandCount(servers.primary, 'evalsha')).toBe(evalshas)
    await lease.release()
  })

  test('a lease is renewed although every turn of the event loop outlasts the timeouts', async () => {
    await using servers = await startReplicas({ replicas: 1 })
    const options = { commandTimeout: 500, lockWatchdogTimeout: 18_000 }
    // The proxy shares this event loop, so that a reply takes several turns.
    using address = await startProxy({ port: servers.primary.port })
    const holdfast = await open('ioredis 6', { kind: 'server', port: address.port }, options)
    const lease = await holdfast.lock('a').acquire(PATIENT)
    for (let turn = 0; turn < 12; turn++) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_600)
      await nextTurn()
    }
    expect(lease.held).toBe(true)
  })

  test("a replica that was removed while a process was idle does not fail that process's next attempt", async () => {
    await using servers = await startReplicas({ replicas: 3 })
    await writeThrough(servers.primary, 3, 'SET', 'confirmed', 1)
    const options = { commandTimeout: 30_000, replication: { timeout: 3_000 } }
    const holdfast = await open('ioredis 6', { kind: 'server', port: servers.primary.port }, options)
    await holdfast.lock('first').using(PATIENT, () => undefined)
    for (const replica of servers.replicas.slice(1)) await replica.kill()
    await untilListed(servers.primary, 1)
    await sleep(COUNT_EXPIRY_MS)
    expect(await holdfast.lock('a').tryUsing(() => 'ran')).toMatchObject({ value: 'ran' })
  })

  test('a server without replicas gets no WAIT and no further connection', async () => {
    await using server = await startRedis()
    using proxy = await startProxy({ port: server.port })
    await using holdfast = await connect(`redis://127.0.0.1:${String(proxy.port)}`)
    await holdfast.lock('a').using({ leaseTime: 60_000 }, async (lease) => {
      await lease.extend(90_000)
      await holdfast.lock('a').using({ within: lease }, () => undefined)
    })
    expect([proxy.accepted, await commandCount(server, 'wait')]).toEqual([1, 0])
  })
})
