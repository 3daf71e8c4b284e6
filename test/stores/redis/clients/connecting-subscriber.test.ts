import { Socket, type LookupFunction } from 'node:net'
import { createClient } from 'redis'
import { expect, test, vi } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { destroyClient } from '../../../../src/stores/redis/clients/node-redis/client.ts'
import { eventually } from '../../../support/eventually.ts'
import { nodeRedis5 } from '../../../support/node-redis-5.ts'
import { startRedis } from '../../../support/server.ts'

test.for([
  ['node-redis 5', nodeRedis5.createClient, {}],
  ['node-redis 5 with a signal', nodeRedis5.createClient, { signal: new AbortController().signal }],
  ['node-redis 6', createClient, {}],
] as const)('close() ends a subscriber of %s that is still connecting', async ([, create, options]) => {
  await using server = await startRedis()
  let lookups = 0
  // Only the user's own connection gets an answer.
  const lookup: LookupFunction = (_host, _options, done) => {
    if (lookups++ === 0) setImmediate(done, null, '127.0.0.1', 4)
  }
  const socket = {
    host: 'localhost',
    port: server.port,
    family: 4,
    connectTimeout: 600_000,
    lookup,
    ...options,
  }
  const client = await create({ socket }).connect()
  using _ = { [Symbol.dispose]: () => destroyClient(client) }
  const holdfast = createHoldfast(client)
  await using holder = createHoldfast(client)
  await using _lease = await holder.lock('busy').acquire()
  using connect = vi.spyOn(Socket.prototype, 'connect')
  const waiting = holdfast.lock('busy').acquire({ waitTime: Infinity }).catch(String)
  await eventually(() => lookups > 1, 'the subscriber connects')
  await Promise.all([holdfast.close(), waiting])
  expect(new Set(connect.mock.contexts.map((opened) => (opened as Socket).destroyed))).toEqual(
    new Set([true]),
  )
})
