/**
 * Commands that node-redis has not yet written when the connection drops must not be sent on the next
 * connection.
 */
import { createClient } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { expect, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { startRedis } from '../../../support/server.ts'
import { failure, INCR, run } from './calls.ts'

const COMMANDS = 40

test.each([
  ['5', (url: string) => createClient5({ url })],
  ['6', (url: string) => createClient({ url })],
])(
  'when node-redis %s reconnects, the adapter cancels the commands that the client has not yet sent',
  async (_, create) => {
    await using server = await startRedis()
    const client = create(server.url)
    client.on('error', () => undefined)
    await client.connect()
    const adapter = createAdapter(client)
    try {
      await run(adapter, INCR, ['known'])
      for (let times = 0; times < 2; times++) {
        const results = Array.from({ length: COMMANDS }, () => failure(run(adapter, INCR)))
        // Emit in the same tick as the calls, before the client writes them.
        client.emit('reconnecting')
        client.emit('connect')
        expect(await Promise.all(results)).toHaveLength(COMMANDS)
        expect(await server.send('GET', 'key')).toBeNull()
      }
      expect(await run(adapter, INCR)).toBe(1)
    } finally {
      await adapter.close()
      client.destroy()
    }
  },
)
