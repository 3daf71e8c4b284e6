/** What a client of node-redis has not written when its link drops must not arrive over the next one. */
import { createClient } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { expect, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { startRedis } from '../../../support/server.js'
import { failure, INCR, run } from './calls.js'

const MANY = 40

test.each([
  ['5', (url: string) => createClient5({ url })],
  ['6', (url: string) => createClient({ url })],
])('all of many commands are taken back, and the client goes on, with node-redis %s', async (_, create) => {
  await using server = await startRedis()
  const client = create(server.url)
  client.on('error', () => undefined)
  await client.connect()
  const port = createAdapter(client)
  try {
    await run(port, INCR, ['known'])
    for (let times = 0; times < 2; times++) {
      const results = Array.from({ length: MANY }, () => failure(run(port, INCR)))
      // In the turn in which they were handed over, before the client writes them.
      client.emit('reconnecting')
      expect(await Promise.all(results)).toHaveLength(MANY)
      expect(await server.send('GET', 'key')).toBeNull()
    }
    expect(await run(port, INCR)).toBe(1)
  } finally {
    await port.close()
    client.destroy()
  }
})
