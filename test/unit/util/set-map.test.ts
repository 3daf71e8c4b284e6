import { expect, test } from 'vitest'
import { SetMap } from '../../../src/util/set-map.ts'

test("SetMap removes a key when the key's last value is removed", () => {
  const map = new SetMap<string, number>()
  map.add('a', 1)
  map.add('a', 2)
  map.delete('a', 1)
  expect(map.has('a')).toBe(true)
  map.delete('a', 2)
  expect([...map.keys()]).toEqual([])
})

test('SetMap.get() returns a copy that later changes do not affect', () => {
  const map = new SetMap<string, number>()
  map.add('a', 1)
  const values = map.get('a')
  map.add('a', 2)
  expect(values).toEqual([1])
  expect(map.take('a')).toEqual([1, 2])
  expect(map.values()).toEqual([])
})
