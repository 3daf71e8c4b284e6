import { expect, it } from 'vitest'
import { Watches } from '../../../../../src/stores/zookeeper/clients/watches.ts'

const noop = (): void => undefined

it('ZooKeeper watches are restored on a new server in batches of limited size', () => {
  const watches = new Watches()
  const paths = Array.from({ length: 10 }, (_, i) => `/${String(i).repeat(9)}`)
  for (const path of paths) watches.add('data', path, noop)
  for (const path of paths.slice(0, 3)) watches.add('children', path, noop)
  watches.add('data', '/longer than a portion may be, but there', noop)
  const batches = [...watches.batches(35)]
  expect(batches.flatMap(({ data }) => data)).toEqual([...paths, '/longer than a portion may be, but there'])
  expect(batches.flatMap(({ children }) => children)).toEqual(paths.slice(0, 3))
  expect(batches.map(({ data, children }) => data.length + children.length)).toEqual([3, 3, 3, 1, 1, 3])
})

it('no request to restore watches is sent to a new ZooKeeper server once all watches are removed', () => {
  const watches = new Watches()
  watches.add('data', '/a', noop)
  watches.add('children', '/a', noop)
  watches.remove('/a', noop)
  expect([...watches.batches(35)]).toEqual([])
})
