/** Two Holdfast instances on the same client library must share each kind of object fairly. */
import { test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import { LONG_MEMBER_TIMEOUT } from '../../contract/harness.js'
import { expectShared, pair, turnsOf, type Shared } from '../support/fairness.js'

const OBJECTS: Readonly<Record<string, (holdfast: Holdfast) => Shared>> = {
  lock: (holdfast) => holdfast.lock('a lock'),
  mutex: (holdfast) => holdfast.mutex('a mutex'),
  'fenced lock': (holdfast) => holdfast.fencedLock('a fenced lock'),
  'write lock': (holdfast) => holdfast.readWriteLock('a read/write lock').write,
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('one'), holdfast.lock('another')]),
  'red lock': (holdfast) => holdfast.redLock('a red lock', [holdfast], LONG_MEMBER_TIMEOUT),
  'permit semaphore': (holdfast) => holdfast.permitSemaphore('permits', { permits: 1 }),
  semaphore: (holdfast) => holdfast.semaphore('a semaphore', { permits: 1 }),
}

/** Generous, because multi-locks acquire in rounds whose pauses grow on a loaded machine. */
const WITHIN_MS = 120_000

test.each(Object.entries(OBJECTS))(
  'two instances with one caller each share a %s without starvation',
  async (name, make) => {
    await using neighbours = await pair(['ioredis 6', 'ioredis 6'])
    expectShared(await turnsOf(neighbours.both.map(make), 1), name)
  },
  WITHIN_MS,
)

test('two instances with two callers each share a lock without starvation', async () => {
  await using neighbours = await pair(['node-redis 6', 'node-redis 6'])
  const locks = neighbours.both.map((holdfast) => holdfast.lock('orders:42'))
  expectShared(await turnsOf(locks, 2))
})
