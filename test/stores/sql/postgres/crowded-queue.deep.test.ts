import { expect, test } from 'vitest'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.ts'
import { eventually } from '../../../support/eventually.ts'

const WAITERS = 1_000

test('1,000 fair waiters are served in order, with a few statements each', async () => {
  await using fixture = await openFixture(POSTGRES)
  const { cable, url } = await fixture.cable()
  const lock = fixture.holdfast({ commandTimeout: 30_000, longWait: 0 }, url).fairLock('crowded')
  const first = await lock.acquire()
  const served: number[] = []
  const turns = Array.from({ length: WAITERS }, (_, i) => lock.using(() => served.push(i)))
  const queued = "SELECT json_array_length(doc::json -> 'q' -> 0) FROM holdfast_locks WHERE name = 'crowded'"
  await eventually(async () => (await fixture.queryNumber(queued)) === WAITERS, 'all waiters are queued')
  await first.release()
  await Promise.all(turns)
  expect(served).toEqual(turns.map((_, i) => i))
  expect(cable.sent.length).toBeLessThan(20 * WAITERS)
}, 180_000)
