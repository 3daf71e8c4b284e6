import { createSentinel, type RedisClientOptions } from 'redis'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { SentinelLink } from '../../../../src/stores/redis/replication/witnesses/sentinel-link.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const host = '127.0.0.1'
const LOGIN = { username: 'watcher', password: 'secret' }
const TIMEOUT_MS = 10_000

let primary: RedisServer
let sentinel: RedisServer
beforeAll(async () => {
  primary = await startRedis()
  sentinel = await startRedis({
    sentinel: [`sentinel monitor main ${host} ${primary.port} 1`],
    access: { password: 'other', users: { watcher: ['on', '>secret', '+@all'] } },
  })
})
afterAll(() => Promise.all([sentinel.stop(), primary.stop()]))

function linkWith(credentialsProvider: NonNullable<RedisClientOptions['credentialsProvider']>) {
  const client = createSentinel({
    name: 'main',
    sentinelRootNodes: [{ host, port: sentinel.port }],
    // As in node-redis, the provider takes precedence.
    sentinelClientOptions: { credentialsProvider, password: 'unused' },
  })
  const adapter = createAdapter(client)
  const link = adapter.sentinels?.()?.map((endpoint) => new SentinelLink(endpoint))[0]
  onTestFinished(async () => {
    link?.close()
    await adapter.close()
  })
  return link
}

test("each login to a Sentinel asks node-redis' credentialsProvider", async () => {
  let login = { ...LOGIN, password: 'expired' }
  const link = linkWith({ type: 'async-credentials-provider', credentials: () => Promise.resolve(login) })
  await expect(link?.view(TIMEOUT_MS)).rejects.toThrow('NOAUTH')
  login = LOGIN
  expect((await link?.view(TIMEOUT_MS))?.primary.get('name')).toBe('main')
})

test('a login to a Sentinel takes the first credentials of a streaming provider, and unsubscribes', async () => {
  const dispose = vi.fn<() => void>()
  const link = linkWith({
    type: 'streaming-credentials-provider',
    subscribe: () => Promise.resolve([LOGIN, { dispose }]),
    onReAuthenticationError: () => undefined,
  })
  expect((await link?.view(TIMEOUT_MS))?.primary.get('name')).toBe('main')
  expect(dispose).toHaveBeenCalledOnce()
})
