/** Two `Holdfast` of one process, as in the middle of a change of clients, share what they want as two processes do. */
import { test } from 'vitest'
import { expectShared, pair, turnsOf } from '../support/fairness.js'

test('with a client of each library both have a lock in turn', async () => {
  await using neighbours = await pair(['ioredis 6', 'node-redis 6'])
  const locks = neighbours.both.map((holdfast) => holdfast.lock('orders:42'))
  expectShared(await turnsOf(locks, 2))
})
