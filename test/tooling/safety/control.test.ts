import { expect, test } from 'vitest'
import { Control } from '../../../safety/control.js'
import { startRedis } from '../../support/server.js'

test('a server that is silent for a while ends no safety run', async () => {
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

test('a list of all keys may take longer than a look', async () => {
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
  // Over the link that was there: the only new one asks for the number of links.
  expect(linksIn(await server.send('INFO', 'stats'))).toBe(linksIn(before) + 1)
  control.close()
})

function linksIn(stats: unknown): number {
  return Number(/^total_connections_received:(\d+)/m.exec(String(stats))?.[1])
}

test('an answer that came while the run itself was busy is not late', async () => {
  await using server = await startRedis()
  const control = new Control(server.port, 50)
  await control.send('PING')
  const answers = [control.send('PING'), control.send('PING')]
  // Sent, but not read yet.
  await new Promise((resolve) => {
    process.nextTick(resolve)
  })
  const endAt = performance.now() + 150
  while (performance.now() < endAt);
  expect(await Promise.all(answers)).toEqual(['PONG', 'PONG'])
  control.close()
})
