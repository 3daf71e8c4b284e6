import { expect, test } from 'vitest'
import { RedisAdmin } from '../../../safety/topologies/admin/redis.ts'
import { startRedis } from '../../support/server.ts'

test('`RedisAdmin` retries until a paused server resumes', async () => {
  await using server = await startRedis()
  const admin = new RedisAdmin(server.port, 100)
  server.pause()
  await expect(admin.send('PING')).rejects.toThrow('the connection was closed')
  const flushed = admin.flushScripts()
  const listed = admin.keys([])
  setTimeout(() => {
    server.resume()
  }, 400)
  await flushed
  expect(await listed).toEqual([])
  admin.close()
})

test('RedisAdmin.keys() may take longer than the command timeout without reconnecting', async () => {
  await using server = await startRedis()
  const admin = new RedisAdmin(server.port, 100)
  await admin.send('SET', 'stock', 1)
  const before = await server.send('INFO', 'stats')
  server.pause()
  const listed = admin.keys([])
  setTimeout(() => {
    server.resume()
  }, 400)
  expect(await listed).toEqual([{ key: 'stock', ttlMs: -1, value: undefined }])
  // The existing connection was reused: the only new one is that of this INFO command.
  expect(connectionCount(await server.send('INFO', 'stats'))).toBe(connectionCount(before) + 1)
  admin.close()
})

function connectionCount(stats: unknown): number {
  return Number(/^total_connections_received:(\d+)/m.exec(String(stats))?.[1])
}

test('`RedisAdmin` does not time out a reply that arrived while the event loop was blocked', async () => {
  await using server = await startRedis()
  const admin = new RedisAdmin(server.port, 50)
  await admin.send('PING')
  const replies = [admin.send('PING'), admin.send('PING')]
  // Let the commands be sent, but block before their replies are read.
  await new Promise((resolve) => {
    process.nextTick(resolve)
  })
  const endAt = performance.now() + 150
  while (performance.now() < endAt);
  expect(await Promise.all(replies)).toEqual(['PONG', 'PONG'])
  admin.close()
})

test('RedisAdmin.keys() lists many keys in several commands, so that it never blocks the server for long', async () => {
  await using server = await startRedis()
  const admin = new RedisAdmin(server.port, 100)
  await server.send('EVAL', "for i = 1, 5000 do redis.call('set', 'key ' .. i, 1) end", 0)
  await server.send('CONFIG', 'RESETSTAT')
  const keys = (await admin.keys([])).map(({ key }) => key)
  expect(keys.sort()).toEqual(Array.from({ length: 5_000 }, (_, i) => `key ${i + 1}`).sort())
  const evalCount = /^cmdstat_eval:calls=(\d+)/m.exec(String(await server.send('INFO', 'commandstats')))?.[1]
  expect(Number(evalCount)).toBeGreaterThanOrEqual(5)
  admin.close()
})
