import { expect, it } from 'vitest'
import { Watches } from '../../../../../src/stores/zookeeper/clients/watches.js'

const nobody = (): void => undefined

it('all that is watched is told to a new server, in portions that it takes', () => {
  const watches = new Watches()
  const paths = Array.from({ length: 10 }, (_, i) => `/${String(i).repeat(9)}`)
  for (const path of paths) watches.add('data', path, nobody)
  for (const path of paths.slice(0, 3)) watches.add('children', path, nobody)
  watches.add('data', '/longer than a portion may be, but there', nobody)
  const portions = [...watches.batches(35)]
  expect(portions.flatMap(({ data }) => data)).toEqual([...paths, '/longer than a portion may be, but there'])
  expect(portions.flatMap(({ children }) => children)).toEqual(paths.slice(0, 3))
  expect(portions.map(({ data, children }) => data.length + children.length)).toEqual([3, 3, 3, 1, 1, 3])
})

it('nothing is told to a new server if nothing is watched any more', () => {
  const watches = new Watches()
  watches.add('data', '/a', nobody)
  watches.add('children', '/a', nobody)
  watches.remove('/a', nobody)
  expect([...watches.batches(35)]).toEqual([])
})
