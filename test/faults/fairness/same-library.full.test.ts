/** Two Holdfast instances on the same client library must share each kind of object fairly. */
import { test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { LONG_MEMBER_TIMEOUT } from '../../contract/harness.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { expectNoStarvation, openPair, countTurns, type Exclusive } from '../support/fairness.ts'

simulateEachTest()

const OBJECTS: Readonly<Record<string, (holdfast: Holdfast) => Exclusive>> = {
  lock: (holdfast) => holdfast.lock('a lock'),
  mutex: (holdfast) => holdfast.mutex('a mutex'),
  'fenced lock': (holdfast) => holdfast.fencedLock('a fenced lock'),
  'write lock': (holdfast) => holdfast.readWriteLock('a read/write lock').write,
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('one'), holdfast.lock('another')]),
  'red lock': (holdfast) => holdfast.redLock('a red lock', [holdfast], LONG_MEMBER_TIMEOUT),
  'permit semaphore': (holdfast) => holdfast.permitSemaphore('permits', { permits: 1 }),
  semaphore: (holdfast) => holdfast.semaphore('a semaphore', { permits: 1 }),
}

test.each(Object.entries(OBJECTS))(
  'two instances with one caller each share a %s without starvation',
  async (name, make) => {
    await using instances = await openPair(['ioredis 6', 'ioredis 6'])
    expectNoStarvation(await countTurns(instances.both.map(make), 1), name)
  },
)

test('two instances with two callers each share a lock without starvation', async () => {
  await using instances = await openPair(['node-redis 6', 'node-redis 6'])
  const locks = instances.both.map((holdfast) => holdfast.lock('orders:42'))
  expectNoStarvation(await countTurns(locks, 2))
})
