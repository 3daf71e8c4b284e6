/** Error messages for a lease time shorter than the round trip, and for an unreachable server. */
import { expect, test } from 'vitest'
import type { Holdfast, Lease } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { openFixture } from '../support/fixture.ts'

simulateEachTest()

interface Acquirable {
  acquire(options: object): Promise<Lease>
  tryAcquire(options: object): Promise<Lease | null>
}

const KINDS: Readonly<Record<string, (holdfast: Holdfast) => Acquirable>> = {
  lock: (holdfast) => holdfast.lock('a'),
  mutex: (holdfast) => holdfast.mutex('b'),
  'fair lock': (holdfast) => holdfast.fairLock('c'),
  'read lock': (holdfast) => holdfast.readWriteLock('d').read,
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('e'), holdfast.lock('f')]),
}

test.each(Object.keys(KINDS))(
  'a %s with a leaseTime below the round-trip time rejects with an error that gives both times',
  async (kind) => {
    await using fixture = await openFixture()
    const proxy = await fixture.proxy()
    const lock = KINDS[kind]?.(fixture.holdfast({}, fixture.ioredis({ port: proxy.port })))
    proxy.delayReplies(40)
    const refusal = {
      code: 'HOLDFAST_UNAVAILABLE',
      message: expect.stringMatching(
        /leaseTime of 20 ms .* after \d+ ms; times are in milliseconds/,
      ) as unknown,
    }
    await expect(lock?.acquire({ leaseTime: 20 })).rejects.toMatchObject(refusal)
    await expect(lock?.tryAcquire({ leaseTime: 20 })).rejects.toMatchObject(refusal)
    await expect(lock?.acquire({ leaseTime: 20_000 })).resolves.toMatchObject({ held: true })
  },
)

test("acquire() includes the client's connection error in its message and cause", async () => {
  await using fixture = await openFixture()
  const options = { commandTimeout: 500, unavailableAfter: 0 }
  const errorFrom = async (client: object): Promise<unknown> =>
    fixture
      .holdfast(options, client)
      .lock('a')
      .acquire({ waitTime: 1_000 })
      .catch((error: unknown) => error)
  const unreachable = fixture.ioredis({ port: 1 })
  expect(await errorFrom(unreachable)).toMatchObject({
    message: expect.stringContaining('ECONNREFUSED') as unknown,
    cause: { code: 'ECONNREFUSED' },
  })
})
