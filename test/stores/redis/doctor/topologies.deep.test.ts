/** The doctor against replicas, Sentinel, a cluster with a dead primary, and the members of a red lock. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import { connectToCluster as clusterMember, CLUSTER_CLIENTS } from '../cluster/clients.ts'
import { IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2 } from '../clients/variants.ts'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { startMasters } from '../../../support/masters.ts'
import { startReplicas, type Replicas } from '../../../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../../../support/sentinel.ts'
import { eventually } from '../../../support/eventually.ts'
import { codesIn, findingsWithCode, openInstance, instanceOver } from './fixture.ts'

const TIMEOUT_MS = 60_000

describe('doctor() on a primary with two replicas', () => {
  let servers: Replicas
  beforeAll(async () => {
    servers = await startReplicas()
  })
  afterAll(() => servers[Symbol.asyncDispose]())

  test('reports the findings `min-replicas-off` and `replication-any` with the default settings', async () => {
    await using one = await openInstance(IOREDIS_6, servers.primary.port)
    const report = await one.holdfast.doctor()
    expect(codesIn(report)).toEqual(expect.arrayContaining(['min-replicas-off', 'replication-any']))
    expect(codesIn(report)).not.toContain('no-replica')
    expect(findingsWithCode(report, 'replication-any')[0]?.what).toBe(
      'There are 2 replicas, and a grant waits for 1 of them.',
    )
  })

  test('reports no replication problem with min-replicas-to-write and `acks: all`', async () => {
    await servers.primary.send('CONFIG', 'SET', 'min-replicas-to-write', 1)
    try {
      await using one = await openInstance(NODE_REDIS_6, servers.primary.port, {
        replication: { acks: 'all' },
      })
      const codes = codesIn(await one.holdfast.doctor())
      for (const code of [
        'min-replicas-off',
        'min-replicas-unmet',
        'replication-any',
        'replication-off',
        'replica-behind',
      ])
        expect(codes).not.toContain(code)
    } finally {
      await servers.primary.send('CONFIG', 'SET', 'min-replicas-to-write', 0)
    }
  })

  test.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])(
    'reads replica-priority from each replica over $name',
    async (variant) => {
      for (const replica of servers.replicas) await replica.send('CONFIG', 'SET', 'replica-priority', 0)
      await using one = await openInstance(variant, servers.primary.port)
      expect(findingsWithCode(await one.holdfast.doctor(), 'replica-priority')).toHaveLength(1)
      await servers.replicas[0]?.send('CONFIG', 'SET', 'replica-priority', 100)
      const codes = codesIn(await one.holdfast.doctor())
      expect(codes).not.toContain('replica-priority')
      expect(codes).not.toContain('replica-clock')
    },
  )

  test('reports a finding when `acks` is 0 or exceeds the number of replicas', async () => {
    await using none = await openInstance(IOREDIS_6, servers.primary.port, { replication: { acks: 0 } })
    expect(codesIn(await none.holdfast.doctor())).toContain('replication-off')
    await using many = await openInstance(IOREDIS_6, servers.primary.port, { replication: { acks: 3 } })
    expect(findingsWithCode(await many.holdfast.doctor(), 'replication-unmet')[0]?.what).toContain(
      '2 of 3 replicas',
    )
  })

  test('reports a denied WAIT as a warning by default, and as an error if `acks` is set', async () => {
    await servers.primary.send(
      'ACL',
      'SETUSER',
      'app',
      'reset',
      'on',
      '>secret',
      '+@all',
      '-wait',
      '~*',
      '&*',
    )
    const client = { username: 'app', password: 'secret' }
    await using soft = await openInstance(IOREDIS_6, servers.primary.port, { client })
    expect(findingsWithCode(await soft.holdfast.doctor(), 'acl-wait')).toMatchObject([
      { severity: 'warning' },
    ])
    await using hard = await openInstance(IOREDIS_6, servers.primary.port, {
      client,
      replication: { acks: 'all' },
    })
    expect(findingsWithCode(await hard.holdfast.doctor(), 'acl-wait')).toMatchObject([{ severity: 'error' }])
  })

  test('reports not-primary if the client is connected to a replica', async () => {
    const [replica] = servers.replicas
    await using one = await openInstance(IOREDIS_6, replica?.port ?? 0)
    const report = await one.holdfast.doctor()
    expect(findingsWithCode(report, 'not-primary')[0]?.what).toBe(
      `The server is a replica (of 127.0.0.1:${String(servers.primary.port)}).`,
    )
    expect(findingsWithCode(report, 'acl-object')).toEqual([])
    await using well = await openInstance(IOREDIS_6, servers.primary.port)
    expect(codesIn(await well.holdfast.doctor())).not.toContain('not-primary')
  })

  test('reports `member-same-data` if the primary and its replica are both red lock members', async () => {
    await using one = await openInstance(IOREDIS_6, servers.primary.port)
    await using two = await openInstance(NODE_REDIS_6, servers.replicas[0]?.port ?? 0)
    const report = await one.holdfast.doctor({ members: [one.holdfast, two.holdfast] })
    expect(findingsWithCode(report, 'member-same-data')).toMatchObject([{ severity: 'error' }])
  })
})

describe('doctor() with red lock members', () => {
  test('checks every member and reports two members on the same server', async () => {
    await using servers = await startMasters({ count: 2 })
    const [a = 0, b = 0] = servers.servers.map(({ port }) => port)
    await using one = await openInstance(IOREDIS_6, a)
    await using same = await openInstance(NODE_REDIS_6, a)
    await using other = await openInstance(IOREDIS_6, b)
    const members = [one.holdfast, same.holdfast, other.holdfast]
    const report = await one.holdfast.doctor({ members })
    expect(findingsWithCode(report, 'member-same-server')).toHaveLength(1)
    expect(findingsWithCode(report, 'member-same-server')[0]?.subject).toMatch(
      /^members 0 \(.*\) and 1 \(.*\)$/,
    )
    expect(codesIn(report)).not.toContain('member-count')
    expect(report.places.filter((place) => place.endsWith(`:${String(b)}`))).toHaveLength(1)
    expect(codesIn(await one.holdfast.doctor({ members: members.slice(1) }))).toContain('member-count')
    expect(codesIn(await one.holdfast.doctor()).filter((code) => code.startsWith('member-'))).toEqual([])
  })

  test('reports only that three separate servers share a host, and reports a member that is down', async () => {
    await using servers = await startMasters({ count: 3 })
    const all = await Promise.all(servers.servers.map(({ port }) => openInstance(NODE_REDIS_6, port)))
    const [first] = all
    const members = all.map(({ holdfast }) => holdfast)
    const report = await first?.holdfast.doctor({ members })
    const codes = codesIn(report ?? { findings: [] }).filter((code) => code.startsWith('member-'))
    expect(codes).toEqual(['member-same-host'])
    await servers.servers[2]?.kill()
    const without = await first?.holdfast.doctor({ members })
    expect(codesIn(without ?? { findings: [] })).toEqual(
      expect.arrayContaining(['member-unknown', 'unreachable']),
    )
    for (const one of all) await one[Symbol.asyncDispose]()
  })
})

// sentinel.full.test.ts runs the doctor after a failover.
test('doctor() checks the current primary through Sentinel', async () => {
  await using servers = await startSentinelGroup({ noFailover: true })
  const addresses = servers.sentinels.map(({ port }) => ({ host: '127.0.0.1', port }))
  const ioredis = new Redis({ sentinels: addresses, name: PRIMARY_NAME, failoverDetector: true })
  const nodeRedis = createSentinel({ name: PRIMARY_NAME, sentinelRootNodes: addresses })
  nodeRedis.on('error', () => undefined)
  ioredis.on('error', () => undefined)
  await nodeRedis.connect()
  await using one = instanceOver(ioredis, () => ioredis.disconnect())
  await using two = instanceOver(nodeRedis, () => nodeRedis.destroy())
  const untilChecked = async (port: number): Promise<void> => {
    for (const { holdfast } of [one, two])
      await eventually(
        async () => {
          const report = await holdfast.doctor({ objects: ['lock'] })
          const [place = ''] = report.places
          return (
            place === `127.0.0.1:${String(port)}` &&
            !codesIn(report).includes('unreachable') &&
            !codesIn(report).includes('not-primary')
          )
        },
        `the doctor checks the primary on port ${String(port)}`,
      )
  }
  await untilChecked((await servers.primary()).port)
  // The node-redis Sentinel client does not expose its settings, which the doctor reports.
  expect(codesIn(await two.holdfast.doctor()).filter((code) => code.startsWith('client-'))).toEqual([
    'client-untold',
  ])
}, 120_000)

describe('doctor() on a cluster', () => {
  let cluster: TestCluster
  let ports: readonly number[]
  beforeAll(async () => {
    // Use a long node timeout. On a busy machine a slow node would otherwise count as failed, and the doctor would report
    // it.
    const longNodeTimeout = ['--cluster-node-timeout', '10000']
    cluster = await startCluster({
      ...{ replicas: 0, args: ['--cluster-require-full-coverage', 'no', ...longNodeTimeout] },
    })
    ports = (await cluster.ranges()).map(({ primary }) => primary.port)
  }, TIMEOUT_MS)
  afterAll(() => cluster[Symbol.asyncDispose]())

  const names = Object.keys(CLUSTER_CLIENTS)

  test.each(names)('checks every primary over %s and leaves no keys behind', async (name) => {
    await using one = await clusterMember(name, cluster.port)
    const report = await one.holdfast.doctor()
    expect(report.places.map((place) => Number(place.split(':')[1])).sort()).toEqual([...ports].sort())
    for (const place of report.places) {
      const codes = codesIn({ findings: report.findings.filter(({ subject }) => subject === place) })
      expect(codes).toEqual(['keyspace-events', 'no-persistence', 'no-replica'])
    }
    expect(codesIn(report)).not.toContain('subscriber-fails')
    for (const node of cluster.nodes) expect(await node.send('DBSIZE')).toBe(0)
  })

  test.each(names)(
    'reports the finding `sharded-differs` only if sharded pub/sub is turned off (%s)',
    async (name) => {
      await using off = await clusterMember(name, cluster.port, { shardedPubSub: 'off' })
      expect(findingsWithCode(await off.holdfast.doctor(), 'sharded-differs')).toHaveLength(3)
      await using on = await clusterMember(name, cluster.port, { shardedPubSub: 'on' })
      expect(findingsWithCode(await on.holdfast.doctor(), 'sharded-differs')).toEqual([])
    },
  )

  test.each(names)(
    'relies on the %s adapter to route a query to a node by key or by address',
    async (name) => {
      const client = await CLUSTER_CLIENTS[name]?.(cluster.port)
      const port = createAdapter(client?.raw)
      await eventually(() => port.readiness === 'ready', 'the client is ready')
      for (const key of ['a', 'b', 'c', 'd', 'e']) {
        const primary = await cluster.primaryOf(slotOf(key))
        const id = await primary.send('CLUSTER', 'MYID')
        for (let i = 0; i < 5; i += 1) expect(await port.query(['CLUSTER', 'MYID'], key)).toBe(id)
        expect(await port.queryAt(`127.0.0.1:${String(primary.port)}`, ['CLUSTER', 'MYID'])).toBe(id)
      }
      await expect(port.queryAt('127.0.0.1:1', ['PING'])).rejects.toMatchObject({ kind: 'connection' })
      client?.destroy()
    },
  )

  test('reports red lock members that are single nodes of a cluster, and the red lock rejects those members too', async () => {
    const members = await Promise.all(ports.map((port) => openInstance(IOREDIS_6, port)))
    const [one] = members
    const report = await one?.holdfast.doctor({ members: members.map(({ holdfast }) => holdfast) })
    expect(findingsWithCode(report ?? { findings: [] }, 'member-in-cluster')).toHaveLength(3)
    const red = one?.holdfast.redLock(
      'orders',
      members.map(({ holdfast }) => holdfast),
    )
    await expect(red?.acquire({ waitTime: 2_000 })).rejects.toMatchObject({
      message: expect.stringContaining('part of a cluster; give Holdfast a cluster client') as unknown,
    })
    for (const each of members) await each[Symbol.asyncDispose]()
  })

  test('reports missing permissions for each node', async () => {
    for (const node of cluster.nodes) await node.send('ACL', 'SETUSER', 'default', '-zadd')
    try {
      await using one = await clusterMember('ioredis 6', cluster.port)
      const report = await one.holdfast.doctor({ objects: ['fairLock'] })
      expect(
        findingsWithCode(report, 'acl-object')
          .map(({ subject }) => subject)
          .sort(),
      ).toEqual([...report.places].sort())
    } finally {
      for (const node of cluster.nodes) await node.send('ACL', 'SETUSER', 'default', '+zadd')
    }
  })

  test(
    'reports a dead primary as unreachable and still checks the others',
    async () => {
      const members = await Promise.all(
        names.map((name) => clusterMember(name, cluster.port, { commandTimeout: 1_000 })),
      )
      for (const { holdfast } of members) await holdfast.doctor()
      const dead = await cluster.primaryOf(slotOf('a'))
      await dead.kill()
      const all = members.map(async ({ holdfast }, i) => {
        const report = await holdfast.doctor({ objects: ['lock'] })
        const silent = findingsWithCode(report, 'unreachable')
        expect(
          silent.map(({ subject, severity }) => [names[i], Number(subject.split(':')[1]), severity]),
        ).toEqual([[names[i], dead.port, 'error']])
        const others = report.places.filter((place) => !place.endsWith(`:${String(dead.port)}`))
        expect(others).toHaveLength(2)
        for (const place of others)
          expect(findingsWithCode(report, 'no-persistence').map(({ subject }) => subject)).toContain(place)
      })
      await Promise.all(all)
      const survivors = cluster.nodes.filter(({ running }) => running)
      for (const node of survivors) await node.send('CONFIG', 'SET', 'cluster-node-timeout', 3_000)
      const [live] = survivors
      await eventually(
        async () => String(await live?.send('CLUSTER', 'INFO')).includes('cluster_slots_fail:5'),
        'the other nodes have marked the primary as failed',
      )
      const report = await members[0]?.holdfast.doctor({ objects: ['lock'] })
      expect(findingsWithCode(report ?? { findings: [] }, 'cluster-incomplete')).toHaveLength(2)
      for (const one of members) await one[Symbol.asyncDispose]()
    },
    TIMEOUT_MS,
  )
})
