import { expect, test } from 'vitest'
import { afterEventLoopTurns } from '../../../../src/util/defer.ts'
import { createFixture, leased } from '../waiting/reserver-fixture.ts'

test('instances in one process take turns, although the same one always hears of a release first', async () => {
  const { clock, start } = createFixture()
  const takeAllPermits = leased(4)
  const holder = await takeAllPermits(start().holdfast)
  const order: string[] = []
  const calls = ['a', 'b'].flatMap((name) => {
    const { engine, holdfast } = start()
    Object.defineProperty(engine, 'traits', { value: { ...engine.traits, remote: true } })
    return Array.from({ length: 3 }, async () => {
      const lease = await takeAllPermits(holdfast)
      order.push(name)
      await afterEventLoopTurns(10)
      await lease.release()
    })
  })
  await clock.advance(0)
  await afterEventLoopTurns(10)
  await Promise.all([holder.release(), ...calls])
  expect(order.join('')).toBe('ababab')
})
