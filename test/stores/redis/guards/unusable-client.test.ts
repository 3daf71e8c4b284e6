import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { RedisGuard } from '../../../../src/index.ts'
import { eventually } from '../../../support/eventually.ts'
import { startRedis } from '../../../support/server.ts'

test('RedisGuard says why its client cannot run commands, and what to do', async () => {
  await using server = await startRedis()
  // Only RESP2 has a subscriber mode.
  const redis = new Redis(server.url, { protocol: 2 })
  onTestFinished(() => redis.disconnect())
  const value = new RedisGuard(redis).value('x')

  await redis.subscribe('news')
  await expect(value.read(1)).rejects.toThrow('in subscriber mode. Pass a client that can run commands')
  redis.disconnect()
  await eventually(() => redis.status === 'end', 'the client has closed')
  await expect(value.read(1)).rejects.toThrow(/client is closed.*Connect it, or pass an open client/)
})
