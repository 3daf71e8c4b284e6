/** With node-redis, replies to batches that arrive together are delivered in two steps. */
import { createClient } from 'redis'
import { createClient as createClient5 } from 'redis5'
import { describe, expect, onTestFinished, test } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { startRedis } from '../../../support/server.ts'
import { INCR, run } from './calls.ts'

const BATCH_KEYS = Array.from({ length: 64 }, (_, i) => `key${String(i)}`)

describe.each([
  ['5', (url: string) => createClient5({ url })],
  ['6', (url: string) => createClient({ url })],
])('node-redis %s', (_, create) => {
  async function open() {
    const server = await startRedis()
    const client = create(server.url)
    await client.connect()
    const adapter = createAdapter(client)
    onTestFinished(async () => {
      await adapter.close()
      if (client.isOpen) client.destroy()
      await server[Symbol.asyncDispose]()
    })
    await run(adapter, INCR, ['loaded'])
    return { client, adapter, batch: () => run(adapter, INCR, BATCH_KEYS) }
  }

  test("writes the commands that one batch's reply caused before the next reply is delivered", async () => {
    const { client, adapter, batch } = await open()
    const followUp = batch().then(() => run(adapter, INCR))
    // This event cancels the commands that the client has not yet written.
    await batch().then(() => client.emit('reconnecting'))
    expect(await followUp).toBe(1)
  })

  test('delivers the replies to batches in order, and holds none back for another delayed reply', async () => {
    const { batch } = await open()
    const log: unknown[] = []
    const replies = Array.from({ length: 4 }, async (_element, i) => {
      log.push(await batch())
      if (i === 1) setImmediate(() => log.push('next iteration'))
    })
    await Promise.all(replies)
    expect(log).toEqual([1, 2, 3, 4])
  })

  test('does not let the reply to a single call overtake a delayed reply', async () => {
    const { adapter, batch } = await open()
    const log: unknown[] = []
    const replies = [batch(), batch(), run(adapter, INCR, BATCH_KEYS.slice(0, 1))]
    await Promise.all(replies.map(async (reply) => log.push(await reply)))
    expect(log).toEqual([1, 2, 3])
  })

  test('resends a batch and a later single call in order after NOSCRIPT', async () => {
    const { client, adapter, batch } = await open()
    await client.scriptFlush()
    expect(await Promise.all([batch(), run(adapter, INCR, BATCH_KEYS.slice(0, 1))])).toEqual([1, 2])
  })

  test('delivers a reply that had arrived before the client was closed', async () => {
    const { client, batch } = await open()
    const first = batch().then(() => client.destroy())
    expect(await Promise.all([first, batch()])).toEqual([undefined, 2])
  })
})
