/** Two Holdfast instances in one process, as during a client migration, must share a lock as two processes would. */
import { test } from 'vitest'
import { expectShared, pair, turnsOf } from '../support/fairness.js'

test('an ioredis instance and a node-redis instance share a lock without starvation', async () => {
  await using neighbours = await pair(['ioredis 6', 'node-redis 6'])
  const locks = neighbours.both.map((holdfast) => holdfast.lock('orders:42'))
  expectShared(await turnsOf(locks, 2))
})
