/** Commands of one turn go out together, by way of the client's stream, which may be another one at the end of it. */
import { expect, it } from 'vitest'
import type { IoredisClient } from '../../../../src/stores/redis/clients/ioredis/client.js'
import { WriteBatcher } from '../../../../src/stores/redis/clients/ioredis/write-batcher.js'

function countingStream() {
  const stream = { corked: 0, cork: () => void (stream.corked += 1), uncork: () => void (stream.corked -= 1) }
  return stream
}

it('lets go the stream that it held back, whatever stream the client has by then', async () => {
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
