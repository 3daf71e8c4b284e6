/** The presence record of a process. */
import { expect, it } from 'vitest'
import { parsePresence } from '../../../../src/lease/targets/presence-record.ts'
import { runtimeFixture } from '../../../support/intercepting-engine.ts'
import { requestsOf } from '../../../support/interceptors.ts'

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

it('a presence record with a malformed entry is ignored', async () => {
  const { clock, engine, lock } = runtimeFixture({ identity: undefined })
  await lock().acquire()
  await clock.advance(3_000)
  const { client = '', record = '' } = requestsOf(engine, 'presence.write').at(-1) ?? {}
  const parseWith = (entry: unknown) =>
    parsePresence(client, JSON.stringify({ ...(JSON.parse(record) as object), holding: [entry] }))
  const entry = { type: 'lock', name: 'x', owner: 'a:1', since: 1 }
  expect(parseWith(entry)?.holding).toEqual([entry])
  for (const malformed of [null, { ...entry, name: 5 }, { ...entry, owner: {} }])
    expect(parseWith(malformed)).toBeUndefined()
})
