import { expect, test } from 'vitest'
import { latchChannel, semaphoreChannel, clusterNameProblem } from '../../../../src/stores/redis/names.ts'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'

test('a cluster refuses a latch name whose channel and key are in different slots', () => {
  for (const name of ['n', 'orders:42', '{a}b', 'a{b}c{d}']) {
    const same = slotOf(latchChannel(name)) === slotOf(name)
    expect(clusterNameProblem(name, 'latch') === undefined, name).toBe(same)
    // The same names are valid for other object types.
    expect(slotOf(semaphoreChannel(name))).toBe(slotOf(name))
    expect(clusterNameProblem(name)).toBeUndefined()
  }
})
