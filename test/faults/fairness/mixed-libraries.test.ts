/**
 * Two Holdfast instances in one process, as during a client migration, must share a lock as two processes
 * would.
 */
import { test } from 'vitest'
import { simulateEachTest } from '../../sim/each-test.ts'
import { expectNoStarvation, openPair, countTurns } from '../support/fairness.ts'

simulateEachTest()

test('an ioredis instance and a node-redis instance share a lock without starvation', async () => {
  await using instances = await openPair(['ioredis 6', 'node-redis 6'])
  const locks = instances.both.map((holdfast) => holdfast.lock('orders:42'))
  expectNoStarvation(await countTurns(locks, 2))
})
