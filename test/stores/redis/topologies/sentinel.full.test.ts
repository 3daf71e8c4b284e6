import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { writeThrough } from '../../../support/replicas.js'
import { startSentinelGroup, type SentinelGroup } from '../../../support/sentinel.js'

const LONG = 120_000

// The tests of a group go on where the last one ended.
describe('servers under Sentinels', () => {
  let servers: SentinelGroup
  beforeAll(async () => {
    servers = await startSentinelGroup()
  }, LONG)
  afterAll(() => servers[Symbol.asyncDispose]())

  it('are a primary with two replicas', async () => {
    const primary = await servers.primary()
    expect(primary).toBe(servers.data[0])
    await writeThrough(primary, 2, 'SET', 'kept', 1)
  })

  it(
    'change places on demand',
    async () => {
      const before = await servers.primary()
      const after = await servers.failover()
      expect(after).not.toBe(before)
      expect(await after.send('GET', 'kept')).toBe('1')
      await expect(before.send('SET', 'a', 1)).rejects.toThrow(/^READONLY/)
    },
    LONG,
  )

  it(
    'lose what no replica heard of, when the primary dies; and take it in again as a replica',
    async () => {
      const before = await servers.primary()
      await servers.loseWritesInFailover(() => before.send('SET', 'lost', 1))
      const after = await servers.primary()
      expect(await after.send('MGET', 'kept', 'lost')).toEqual(['1', null])
      await before.start()
      await servers.waitForDemotion(before)
      expect(await before.send('MGET', 'kept', 'lost')).toEqual(['1', null])
    },
    LONG,
  )
})

describe('servers under Sentinels, each behind a proxy', () => {
  it(
    'are known by the addresses of the proxies',
    async () => {
      await using servers = await startSentinelGroup({ proxied: true })
      const ports = (reply: unknown): number[] =>
        (reply as string[][]).map((words) => Number(words[words.indexOf('port') + 1])).sort()
      const faces = (list: SentinelGroup['data']): number[] => list.map((one) => servers.portOf(one)).sort()
      const [first, ...others] = servers.sentinels
      expect(ports(await first?.send('SENTINEL', 'REPLICAS', 'orders'))).toEqual(faces(servers.data.slice(1)))
      expect(ports(await first?.send('SENTINEL', 'SENTINELS', 'orders'))).toEqual(faces(others))
      expect(await servers.primary()).toBe(servers.data[0])
    },
    LONG,
  )

  it(
    'replace a primary that nobody reaches any more, and which lives on',
    async () => {
      await using servers = await startSentinelGroup({ proxied: true })
      const before = await servers.primary()
      servers.proxyOf(before).blackHole()
      const after = await servers.waitForNewPrimary(before)
      expect(after).not.toBe(before)
      // Two primaries: what a client gets that is on its side of the cut.
      expect(await before.send('SET', 'a', 1)).toBe('OK')
    },
    LONG,
  )
})
