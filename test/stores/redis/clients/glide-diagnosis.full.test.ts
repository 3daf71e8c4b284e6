/** Tests the connections that the valkey-glide adapter opens to find out why its client is disconnected. */
import { expect, onTestFinished, test } from 'vitest'
import { GlideAdapter } from '../../../../src/stores/redis/clients/glide/adapter.ts'
import type { GlideClient as Client } from '../../../../src/stores/redis/clients/glide/client.ts'
import { eventLoopTurns } from '../../../contract/concurrency.ts'
import { eventually } from '../../../support/eventually.ts'
import { GlideClient } from '../../../support/glide.ts'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'

/** Returns an adapter whose probes time out, and a proxy that carries only its test connections. */
async function startWaiting(now: () => number, settings: object = {}, hasReplied = true) {
  const server = await startRedis()
  onTestFinished(() => server.stop())
  const proxy = await startProxy({ port: server.port })
  onTestFinished(() => proxy[Symbol.dispose]())
  const client = await GlideClient.createClient({
    addresses: [{ host: '127.0.0.1', port: server.port }],
    requestTimeout: 50,
    lazyConnect: true,
  })
  onTestFinished(() => client.close())
  let commandCount = 0
  const view = {
    config: { addresses: [{ host: '127.0.0.1', port: proxy.port }], ...settings },
    customCommand: (...args: Parameters<GlideClient['customCommand']>) => {
      commandCount += 1
      return client.customCommand(...args)
    },
  }
  const adapter = new GlideAdapter(view as unknown as Client, now)
  if (hasReplied) adapter.decode('PONG')
  await server.send('CLIENT', 'PAUSE', '600000', 'WRITE')
  await expect(adapter.sendCommand(['SET', 'key', '1'], 'key')).rejects.toThrow(/timed out/)
  onTestFinished(adapter.onceReady(() => undefined))
  const untilMoreProbes = (): Promise<unknown> => {
    const expected = commandCount + 3
    return eventually(() => commandCount >= expected, 'the adapter has probed again')
  }
  return { adapter, proxy, untilMoreProbes }
}

test('opens at most one test connection a second, and closes each', async () => {
  let nowMs = 0
  const { proxy, untilMoreProbes } = await startWaiting(() => nowMs)
  await eventually(() => proxy.accepted > 0, 'a test connection is opened')
  nowMs = 999
  await untilMoreProbes()
  expect(proxy.accepted).toBe(1)
  nowMs = 1_000
  await eventually(() => proxy.accepted === 2, 'another test connection is opened')
  await eventually(() => proxy.connections === 0, 'the test connections are closed')
})

test('does not blame an outage on settings that allow no test connection', async () => {
  const { adapter } = await startWaiting(() => 0, { credentials: { username: 'user', iamConfig: {} } })
  await eventLoopTurns()
  expect(adapter.lastError?.message).toMatch(/timed out/)
})

test('opens no test connection before the first reply, because its refusal would fail a healthy call', async () => {
  const { proxy, untilMoreProbes } = await startWaiting(() => 0, {}, false)
  await untilMoreProbes()
  expect(proxy.accepted).toBe(0)
})

test('stops blaming a refused password once the client has had a reply', async () => {
  const { adapter } = await startWaiting(() => 0, { credentials: { username: 'nobody', password: 'wrong' } })
  await eventually(() => /WRONGPASS/.test(String(adapter.lastError)), 'the refusal is recorded')
  adapter.decode('PONG')
  await expect(adapter.sendCommand(['SET', 'key', '1'], 'key')).rejects.toThrow(/timed out/)
  expect(adapter.lastError?.message).toMatch(/timed out/)
})
