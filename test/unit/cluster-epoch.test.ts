import { expect, it } from 'vitest'
import { ClusterEpoch } from '../../src/stores/redis/clients/shared/connection-generation.js'

it('the number stays while all links stay, and is another one after any change', () => {
  const census = new ClusterEpoch((link: { connectionEpoch: number }) => link.connectionEpoch)
  const [one, other] = [{ connectionEpoch: 1 }, { connectionEpoch: 1 }]
  const first = census.take([one, other])
  expect(census.take([one, other])).toBe(first)
  expect(census.take([other, one])).toBe(first)
  const numbers = [first]
  one.connectionEpoch = 2
  numbers.push(census.take([one, other]))
  numbers.push(census.take([one]))
  numbers.push(census.take([one, { connectionEpoch: 1 }]))
  numbers.push(census.take([one, { connectionEpoch: 1 }]))
  numbers.push(census.take([]))
  expect(new Set(numbers).size).toBe(numbers.length)
})
