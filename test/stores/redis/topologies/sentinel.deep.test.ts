import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { writeThrough } from '../../../support/replicas.ts'
import { startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.ts'
import { IS_MATRIX_RUN } from '../../../support/matrix.ts'

const TIMEOUT_MS = 120_000

// Each test in a group continues from the state that the previous one left.
describe('the Sentinel test group', () => {
  let servers: SentinelGroup
  beforeAll(async () => {
    servers = await startSentinelGroup()
  }, TIMEOUT_MS)
  afterAll(() => servers[Symbol.asyncDispose]())

  it('has a primary with two replicas', async () => {
    const primary = await servers.primary()
    expect(primary).toBe(servers.data[0])
    await writeThrough(primary, 2, 'SET', 'kept', 1)
  })

  // In CI, test/faults/failover checks this.
  if (IS_MATRIX_RUN)
    it(
      'fails over on demand',
      async () => {
        const before = await servers.primary()
        const after = await servers.failover()
        expect(after).not.toBe(before)
        expect(await after.send('GET', 'kept')).toBe('1')
        await expect(before.send('SET', 'a', 1)).rejects.toThrow(/^READONLY/)
      },
      TIMEOUT_MS,
    )

  it(
    'loses unreplicated writes when the primary dies, and readmits it as a replica',
    async () => {
      const before = await servers.primary()
      await servers.loseWritesInFailover(() => before.send('SET', 'lost', 1))
      const after = await servers.primary()
      expect(await after.send('MGET', 'kept', 'lost')).toEqual(['1', null])
      await before.start()
      await servers.waitForDemotion(before)
      expect(await before.send('MGET', 'kept', 'lost')).toEqual(['1', null])
    },
    TIMEOUT_MS,
  )
})

describe('the Sentinel test group with a proxy in front of each server', () => {
  // In CI, the tests that drop replies through these proxies check this.
  if (IS_MATRIX_RUN)
    it(
      'announces the addresses of the proxies',
      async () => {
        await using servers = await startSentinelGroup({ proxied: true })
        const ports = (reply: unknown): number[] =>
          (reply as string[][]).map((words) => Number(words[words.indexOf('port') + 1])).sort()
        const proxyPorts = (list: SentinelGroup['data']): number[] =>
          list.map((one) => servers.portOf(one)).sort()
        const [first, ...others] = servers.sentinels
        expect(ports(await first?.send('SENTINEL', 'REPLICAS', 'orders'))).toEqual(
          proxyPorts(servers.data.slice(1)),
        )
        expect(ports(await first?.send('SENTINEL', 'SENTINELS', 'orders'))).toEqual(proxyPorts(others))
        expect(await servers.primary()).toBe(servers.data[0])
      },
      TIMEOUT_MS,
    )

  it(
    'replaces a primary that is partitioned but still running',
    async () => {
      await using servers = await startSentinelGroup({ proxied: true })
      const before = await servers.primary()
      servers.proxyOf(before).blackHole()
      const after = await servers.waitForNewPrimary(before)
      expect(after).not.toBe(before)
      // Split brain: the old primary still accepts writes from its side of the partition.
      expect(await before.send('SET', 'a', 1)).toBe('OK')
    },
    TIMEOUT_MS,
  )
})
