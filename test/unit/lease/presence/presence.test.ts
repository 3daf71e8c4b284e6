/** What a process that holds thousands of locks tells others of itself. */
import { expect, it } from 'vitest'
import { parsePresence } from '../../../../src/lease/targets/presence-record.js'
import { stage } from '../../../support/staged-engine.js'

it('a process tells of its hundred oldest locks, and how many more there are', async () => {
  const { clock, engine, lock } = stage({ identity: undefined })
  // Taken in this order, and kept in another one, since they are renewed at different times.
  const names = Array.from({ length: 130 }, (_, i) => `job:${i}`)
  for (const [i, name] of names.entries()) {
    await lock(name).acquire({ leaseTime: i % 2 === 0 ? undefined : 500_000 - i })
    await clock.advance(7)
  }
  await clock.advance(3_000)
  const told = engine.asked.flatMap((operation) => (operation.op === 'presence.write' ? [operation] : []))
  const [last] = told.slice(-1)
  const card = parsePresence(last?.client ?? '', last?.record ?? '')
  expect(card?.holding.map(({ name }) => name)).toEqual(names.slice(0, 100))
  expect(card?.more).toBe(30)
})
