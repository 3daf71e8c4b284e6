import { expect, test } from 'vitest'
import { FirstFit } from '../../../../src/lease/waiting/permits/first-fit.ts'

test('finds the same item as a search in arrival order, while the queue grows and shrinks', () => {
  let state = 1
  const random = (below: number) => (state = (state * 48_271) % 2_147_483_647) % below
  const index = new FirstFit<number>()
  const sizes = new Map<number, number>()
  for (let step = 0; step < 1_000; step++) {
    const item = [...sizes.keys()][random(sizes.size + 1)]
    const choice = random(10)
    if (item === undefined || choice < (step % 500 < 200 ? 4 : 1)) {
      index.add(step)
      sizes.set(step, Infinity)
    } else if (choice < 5) {
      index.delete(item)
      sizes.delete(item)
    } else {
      const size = random(20) || Infinity
      index.setSize(item, size)
      sizes.set(item, size)
    }
    const maxSize = random(20) || Infinity
    expect(index.find(maxSize)).toBe([...sizes].find(([, size]) => size <= maxSize && size < Infinity)?.[0])
  }
})
