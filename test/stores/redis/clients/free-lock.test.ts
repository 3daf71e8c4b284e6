/** Every acquire pays for each function on the way of a free lock, so there are to be few: docs/architecture.md lists them. */
import { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { startRedis } from '../../../support/server.js'

/** The functions of ours that are running, the last called first. */
function ourFrames(): string[] {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 100
  const { stack = '' } = new Error()
  Error.stackTraceLimit = stackTraceLimit
  return stack.split('\n').filter((line) => line.includes('/src/'))
}

it.each(['lock', 'mutex'] as const)(
  'a free %s passes ten functions before ioredis has its command',
  async (type) => {
    await using server = await startRedis()
    const redis = new Redis(server.port, '127.0.0.1')
    const holdfast = new Holdfast(redis)
    const lock = holdfast[type]('x')
    try {
      // The first one waits for the connection, and sends the script's text.
      await (await lock.acquire()).release()
      const sendCommand = redis.sendCommand.bind(redis)
      const ways: string[][] = []
      redis.sendCommand = (command, stream) => {
        ways.push(ourFrames())
        return sendCommand(command, stream)
      }
      const lease = await lock.acquire()
      expect(ways[0]?.at(-1)).toMatch(/single-lock\.ts/)
      expect(ways[0]?.length).toBeLessThanOrEqual(10)
      await lease.release()
    } finally {
      await holdfast.close()
      redis.disconnect()
    }
  },
)
