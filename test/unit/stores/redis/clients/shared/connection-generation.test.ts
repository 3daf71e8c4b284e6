import { expect, it } from 'vitest'
import { ConnectionGeneration } from '../../../../../../src/stores/redis/clients/shared/connection-generation.ts'

it('ConnectionGeneration stays the same until a connection reconnects or is replaced', () => {
  const generation = new ConnectionGeneration(
    (connection: { connectionEpoch: number }) => connection.connectionEpoch,
  )
  const [one, other] = [{ connectionEpoch: 1 }, { connectionEpoch: 1 }]
  const first = generation.current([one, other])
  expect(generation.current([one, other])).toBe(first)
  expect(generation.current([other, one])).toBe(first)
  const generations = [first]
  one.connectionEpoch = 2
  generations.push(generation.current([one, other]))
  generations.push(generation.current([one]))
  generations.push(generation.current([one, { connectionEpoch: 1 }]))
  generations.push(generation.current([one, { connectionEpoch: 1 }]))
  generations.push(generation.current([]))
  expect(new Set(generations).size).toBe(generations.length)
})
