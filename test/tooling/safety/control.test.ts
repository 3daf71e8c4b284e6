import { expect, test } from 'vitest'
import { Control } from '../../../safety/control.js'
import { startRedis } from '../../support/server.js'

test('`RedisAdmin` retries until a paused server resumes', async () => {
  await using server = await startRedis()
  const control = new Control(server.port, 100)
  server.pause()
  await expect(control.send('PING')).rejects.toThrow('the link was closed')
  const flushed = control.flushScripts()
  const listed = control.keys([])
  setTimeout(() => {
    server.resume()
  }, 400)
  await flushed
  expect(await listed).toEqual([])
  control.close()
})

test('`RedisAdmin.keys` may take longer than the command timeout without reconnecting', async () => {
  await using server = await startRedis()
  const control = new Control(server.port, 100)
  await control.send('SET', 'stock', 1)
  const before = await server.send('INFO', 'stats')
  server.pause()
  const listed = control.keys([])
  setTimeout(() => {
    server.resume()
  }, 400)
  expect(await listed).toEqual([{ key: 'stock', ttlMs: -1, value: undefined }])
  // The existing connection was reused: the only new one is that of this INFO command.
  expect(linksIn(await server.send('INFO', 'stats'))).toBe(linksIn(before) + 1)
  control.close()
})

function linksIn(stats: unknown): number {
  return Number(/^total_connections_received:(\d+)/m.exec(String(stats))?.[1])
}

test('`RedisAdmin` does not time out a reply that arrived while the event loop was blocked', async () => {
  await using server = await startRedis()
  const control = new Control(server.port, 50)
  await control.send('PING')
  const answers = [control.send('PING'), control.send('PING')]
  // Let the commands be sent, but block before their replies are read.
  await new Promise((resolve) => {
    process.nextTick(resolve)
  })
  const endAt = performance.now() + 150
  while (performance.now() < endAt);
  expect(await Promise.all(answers)).toEqual(['PONG', 'PONG'])
  control.close()
})
