import { expect, it } from 'vitest'
import { ConnectionGeneration } from '../../../../../../src/stores/redis/clients/shared/connection-generation.js'

it('the number stays while all links stay, and is another one after any change', () => {
  const census = new ConnectionGeneration((link: { connectionEpoch: number }) => link.connectionEpoch)
  const [one, other] = [{ connectionEpoch: 1 }, { connectionEpoch: 1 }]
  const first = census.current([one, other])
  expect(census.current([one, other])).toBe(first)
  expect(census.current([other, one])).toBe(first)
  const numbers = [first]
  one.connectionEpoch = 2
  numbers.push(census.current([one, other]))
  numbers.push(census.current([one]))
  numbers.push(census.current([one, { connectionEpoch: 1 }]))
  numbers.push(census.current([one, { connectionEpoch: 1 }]))
  numbers.push(census.current([]))
  expect(new Set(numbers).size).toBe(numbers.length)
})
