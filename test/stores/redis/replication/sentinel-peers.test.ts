import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import { expect, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { SentinelLink } from '../../../../src/stores/redis/replication/witnesses/sentinel-link.ts'

const nodes = [{ host: '127.0.0.1', port: 1 }]
const map = { 'peer.test:26379': { host: '127.0.0.1', port: 2 } }

test.for([
  ['ioredis', () => new Redis({ name: 'orders', sentinels: nodes, natMap: map, lazyConnect: true })],
  ['node-redis', () => createSentinel({ name: 'orders', sentinelRootNodes: nodes, nodeAddressMap: map })],
] as const)("a Sentinel's peer is reached at the address to which %s maps it", async ([, create]) => {
  const adapter = createAdapter(create())
  const links = adapter.sentinels?.()?.map((endpoint) => new SentinelLink(endpoint))
  await adapter.close()
  expect(links?.[0]?.withAddress('peer.test', 26_379).address).toBe('127.0.0.1:2')
  expect(links?.[0]?.withAddress('other.test', 26_379).address).toBe('other.test:26379')
})
