/**
 * The commands of one tick are batched by corking the client's stream, which a reconnect may replace during
 * that tick.
 */
import { expect, it } from 'vitest'
import type { IoredisClient } from '../../../../src/stores/redis/clients/ioredis/client.ts'
import { WriteBatcher } from '../../../../src/stores/redis/clients/ioredis/write-batcher.ts'

function countingStream() {
  const stream = { corked: 0, cork: () => void (stream.corked += 1), uncork: () => void (stream.corked -= 1) }
  return stream
}

it('`WriteBatcher` uncorks the stream that it corked, even if the client has a new stream', async () => {
  const [first, second] = [countingStream(), countingStream()]
  const client = { stream: first }
  const writes = new WriteBatcher()
  const send = (): void => {
    writes.beforeSend(client as unknown as IoredisClient)
    writes.afterSend(100)
  }
  for (let i = 0; i < 2; i++) send()
  expect(first.corked).toBe(1)
  client.stream = second
  for (let i = 0; i < 3; i++) send()
  await new Promise((resolve) => setImmediate(resolve))
  expect([first.corked, second.corked]).toEqual([0, 0])
})
