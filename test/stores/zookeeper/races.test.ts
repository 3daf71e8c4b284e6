/** Tests the checks that guard counters, job records and permits. Locks need none, because the server numbers their nodes. */
import { describe } from 'vitest'
import { startForSuite } from '../../contract/servers.ts'
import { connectRacers, declareRaces, RECORD_RACES, type Overtake } from '../../faults/databases/races.ts'
import { openFixture } from './faults/fixture.ts'

/**
 * Matches a request in which data follows the path: the JSON of a latch, or the UUID in a job's record, whose name
 * has a UUID too. It also matches the creation of a permit's node, but not the write that reads the server's clock.
 */
const RECORD_WRITE = /\/leases\/_c_|\/latch.*\{"|holdfast_tick.*\w{8}-\w{4}-.*\w{8}-\w{4}-/s

describe('if a process is overtaken between its read and its write', () => {
  const fixture = startForSuite(openFixture)
  const stage = startForSuite(async () => {
    const { cable, url } = await fixture().cable()
    const direct = fixture().server.url
    return { cable, ...(await connectRacers({ slow: url, fast: direct, others: direct })) }
  })
  const overtake: Overtake = async (slow, fast) => {
    const write = stage().cable.holdRequest(RECORD_WRITE)
    await Promise.all([slow(), write.reached.then(fast).finally(() => write.release())])
  }
  declareRaces(RECORD_RACES, { racers: stage, overtake, sizes: [1] })
})
