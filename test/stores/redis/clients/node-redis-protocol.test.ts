/**
 * Whether a subscribed node-redis client accepts commands depends on its protocol version, which its options
 * may not state.
 */
import { createClient as createClient6 } from 'redis'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { nodeRedis5 } from '../../../support/node-redis-5.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const VERSIONS = [
  ['5', nodeRedis5.createClient],
  ['6', createClient6],
] as const

const SETTINGS = [
  {},
  { maintNotifications: 'disabled' },
  { RESP: 2 },
  { RESP: 2, maintNotifications: 'disabled' },
  { RESP: 3 },
  { RESP: 3, maintNotifications: 'disabled' },
] as const

describe.each(VERSIONS)('a subscribed node-redis %s client', (_, createClient) => {
  let server: RedisServer
  beforeAll(async () => {
    server = await startRedis()
  })
  afterAll(() => server.stop())

  it.each(SETTINGS)(
    'is reported as ready only if it can still run commands (client options %j)',
    async (settings) => {
      const client = createClient({ ...settings, url: server.url })
      client.on('error', () => undefined)
      await client.connect()
      try {
        await client.subscribe('channel', () => undefined)
        const takesCommands = await client.sendCommand(['GET', 'key']).then(
          () => true,
          () => false,
        )
        expect(createAdapter(client).readiness).toBe(takesCommands ? 'ready' : 'subscriber')
      } finally {
        client.destroy()
      }
    },
  )
})
