/** Measures `mutex` on a current Redis, beside redis-semaphore, which stores the same key. */
import { startRedis } from '../../test/support/server.js'
import { ensureServer } from '../../tools/servers/redis-versions.mjs'
import { LOCK, onRedis, type Contender } from '../contenders/index.mjs'
import { atLeast } from '../support/aims.js'
import { labelOf, ratio } from '../support/case.js'
import type { AimResult, Case, Findings } from '../support/case.js'
import { buildRateTable, measureNewNames, RATE_METRIC, titleOf, type Rates } from '../support/new-names.js'
import { best, withPipelining } from '../support/settings.js'

const SERVER = 'redis-8.6'
const TITLE = 'Redis 8.6'
const MUTEX: Contender = { ...LOCK, name: 'Mutex', setting: 'mutex' }

function evaluateAim(rates: Rates): readonly AimResult[] {
  const ours = rates.all.find(({ contender }) => contender === MUTEX)
  const peer = best(
    rates.all.filter(({ contender }) => contender.kind === 'peer'),
    RATE_METRIC,
  )
  if (ours === undefined || peer === undefined) return []
  const aim = `${titleOf(TITLE, rates)}: Mutex ahead of ${labelOf(peer.contender)}`
  return [atLeast(aim, ratio(ours, peer, RATE_METRIC.of), 1)]
}

export const mutex: Case = {
  name: 'mutex',
  title: 'A mutex on a current Redis',
  description: 'Callers acquire and release free mutexes on Redis 8.6, with a new name for each call.',
  async run(bench): Promise<Findings> {
    await ensureServer(SERVER)
    await using server = await startRedis({ server: SERVER })
    const peers = onRedis.filter(({ file }) => file === 'redis-semaphore').flatMap(withPipelining)
    const urls = new Map([MUTEX, ...peers].map((contender) => [contender, server.url]))
    const results = await measureNewNames(bench, urls, [1, 64])
    return {
      aims: results.flatMap(evaluateAim),
      tables: results.map((rates) => buildRateTable(TITLE, rates)),
      charts: [],
      raw: results,
    }
  },
}
