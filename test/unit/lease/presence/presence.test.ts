/** The presence record of a process that holds many locks. */
import { expect, it } from 'vitest'
import { parsePresence } from '../../../../src/lease/targets/presence-record.js'
import { runtimeFixture } from '../../../support/intercepting-engine.js'

it('the presence record of a process lists its 100 oldest held locks and gives only the number of the others', async () => {
  const { clock, engine, lock } = runtimeFixture({ identity: undefined })
  // Mixed lease times make the watchdog's order differ from the order of acquisition.
  const names = Array.from({ length: 130 }, (_, i) => `job:${i}`)
  for (const [i, name] of names.entries()) {
    await lock(name).acquire({ leaseTime: i % 2 === 0 ? undefined : 500_000 - i })
    await clock.advance(7)
  }
  await clock.advance(3_000)
  const writes = engine.requests.flatMap((operation) =>
    operation.op === 'presence.write' ? [operation] : [],
  )
  const [last] = writes.slice(-1)
  const presence = parsePresence(last?.client ?? '', last?.record ?? '')
  expect(presence?.holding.map(({ name }) => name)).toEqual(names.slice(0, 100))
  expect(presence?.more).toBe(30)
})
