import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { startCluster, type TestCluster } from '../../../support/cluster.ts'
import { writeThrough } from '../../../support/replicas.ts'
import { inMatrixRun, IS_MATRIX_RUN } from '../../../support/matrix.ts'

const TIMEOUT_MS = 120_000
const SLOT = slotOf('a')

// Each test in a group continues from the state that the previous one left.
describe('the test cluster', () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await startCluster()
  }, TIMEOUT_MS)
  afterAll(() => cluster[Symbol.asyncDispose]())

  it('has three primaries with one replica each, and covers all slots', async () => {
    const info = String(await cluster.nodes[0]?.send('CLUSTER', 'INFO'))
    expect(info).toContain('cluster_slots_ok:16384')
    expect(info).toContain('cluster_known_nodes:6')
    expect(info).toContain('cluster_size:3')
    for (const slot of [0, 8_000, 16_383]) {
      const [primary, replicas] = [await cluster.primaryOf(slot), await cluster.replicasOf(slot)]
      expect(String(await primary.send('INFO', 'replication'))).toContain('state=online')
      expect(replicas).toHaveLength(1)
    }
  })

  it('migrates a slot step by step', async () => {
    const before = await cluster.primaryOf(SLOT)
    for (const key of ['{a}1', '{a}2', '{a}3']) await writeThrough(before, 1, 'SET', key, 1)
    const migration = await cluster.migrate(SLOT)
    await migration.moveKeys(['{a}1'])
    await expect(before.send('GET', '{a}1')).rejects.toThrow(/^ASK/)
    await expect(before.send('MGET', '{a}1', '{a}2')).rejects.toThrow(/^TRYAGAIN/)
    expect(await before.send('GET', '{a}2')).toBe('1')
    await migration.end()
    await expect(before.send('GET', '{a}2')).rejects.toThrow(/^MOVED/)
    expect(await cluster.primaryOf(SLOT)).toBe(migration.to)
    expect(await migration.to.send('MGET', '{a}1', '{a}2', '{a}3')).toEqual(['1', '1', '1'])
  })

  it.each([['agreed', 8_000], ...inMatrixRun(['FORCE', 16_383], ['TAKEOVER', 8_000])] as const)(
    'fails over to a replica (%s)',
    async (how, slot) => {
      const before = await cluster.primaryOf(slot)
      const after = await cluster.failover(slot, how)
      expect(after).not.toBe(before)
      expect(await cluster.primaryOf(slot)).toBe(after)
      await cluster.waitForReplica(slot)
      expect(await cluster.replicasOf(slot)).toEqual([before])
    },
    TIMEOUT_MS,
  )

  it(
    'loses unreplicated writes when a primary dies, and readmits the node as a replica',
    async () => {
      const before = await cluster.primaryOf(SLOT)
      await cluster.loseWritesInFailover(SLOT, () => before.send('SET', '{a}lost', 1))
      const after = await cluster.primaryOf(SLOT)
      expect(await after.send('MGET', '{a}1', '{a}lost')).toEqual(['1', null])
      await before.start()
      await cluster.waitForReplica(SLOT)
      expect(await cluster.replicasOf(SLOT)).toEqual([before])
    },
    TIMEOUT_MS,
  )
})

// In CI, other tests start such clusters and depend on the result.
if (IS_MATRIX_RUN)
  describe('the test cluster with a proxy in front of each node', () => {
    it(
      'announces the addresses of the proxies',
      async () => {
        await using cluster = await startCluster({ proxied: true })
        const rows = (await cluster.nodes[0]?.send('CLUSTER', 'SLOTS')) as unknown[][]
        const ports = rows.flatMap((row) => row.slice(2).map((node) => (node as unknown[])[1]))
        expect(ports.sort()).toEqual(cluster.nodes.map((node) => cluster.portOf(node)).sort())
        const primary = await cluster.primaryOf(SLOT)
        const [wrong] = cluster.nodes.filter((node) => node !== primary)
        await expect(wrong?.send('GET', 'a')).rejects.toThrow(`127.0.0.1:${String(cluster.portOf(primary))}`)
        const migration = await cluster.migrate(SLOT)
        await migration.end()
        expect(await cluster.primaryOf(SLOT)).toBe(migration.to)
      },
      TIMEOUT_MS,
    )
  })

if (IS_MATRIX_RUN)
  describe('a test cluster of a custom size', () => {
    it.each([1, 6])(
      'divides the slots evenly among %i primaries',
      async (primaries) => {
        await using cluster = await startCluster({ primaries, replicas: 0 })
        const ranges = await cluster.ranges()
        expect(new Set(ranges.map(({ primary }) => primary)).size).toBe(primaries)
        for (const { from, to } of ranges)
          expect(Math.abs(to + 1 - from - 16_384 / primaries)).toBeLessThanOrEqual(1)
      },
      TIMEOUT_MS,
    )
  })
