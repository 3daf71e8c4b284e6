/** Measures what the compare-and-delete command of a current Redis gains for `mutex`. */
import { startRedis } from '../../test/support/server.js'
import { ensureServer } from '../../tools/servers/redis-versions.mjs'
import { LOCK, onRedis, type Contender } from '../contenders/index.mjs'
import { atLeast } from '../support/aims.js'
import { formatEstimate, labelOf, ratio } from '../support/case.js'
import type { AimResult, Case, Findings } from '../support/case.js'
import { buildRateTable, measureNewNames, RATE_METRIC, titleOf, type Rates } from '../support/new-names.js'
import { best, withPipelining } from '../support/settings.js'
import { verify } from '../support/verify.mjs'

const SERVER = 'redis-8.6'
const TITLE = 'Redis 8.6'
const NATIVE: Contender = { ...LOCK, name: 'Mutex', setting: 'mutex' }
const SCRIPTED: Contender = { ...NATIVE, name: 'Mutex, without DELEX' }

function evaluateAim(rates: Rates): readonly AimResult[] {
  const native = rates.all.find(({ contender }) => contender === NATIVE)
  const peer = best(
    rates.all.filter(({ contender }) => contender.kind === 'peer'),
    RATE_METRIC,
  )
  if (native === undefined || peer === undefined) return []
  const aim = `${titleOf(TITLE, rates)}: Mutex ahead of ${labelOf(peer.contender)}`
  return [atLeast(aim, ratio(native, peer, RATE_METRIC.of), 1)]
}

function describeGain(rates: Rates): readonly string[] {
  const [native, scripted] = [NATIVE, SCRIPTED].map((each) =>
    rates.all.find(({ contender }) => contender === each),
  )
  if (native === undefined || scripted === undefined) return []
  const gain = formatEstimate(ratio(native, scripted, RATE_METRIC.of))
  return [`${titleOf(TITLE, rates)}: the rate with DELEX is ${gain} times that without.`]
}

export const native: Case = {
  name: 'native',
  title: 'Native compare-and-delete',
  description:
    'Callers acquire and release free mutexes on Redis 8.6, with a new name for each call. `Mutex` releases with `DELEX` and `PUBLISH`. A user that may not run `DELEX` releases with a script, as on older servers.',
  async run(bench): Promise<Findings> {
    await ensureServer(SERVER)
    await using server = await startRedis({ server: SERVER })
    await server.send('ACL', 'SETUSER', 'scripted', 'on', '>scripted', '~*', '&*', '+@all', '-delex')
    const peers = onRedis.filter(({ file }) => file === 'redis-semaphore').flatMap(withPipelining)
    const urls = new Map([NATIVE, ...peers].map((contender) => [contender, server.url]))
    urls.set(SCRIPTED, server.url.replace('//', '//scripted:scripted@'))
    const results = await measureNewNames(bench, urls, [1, 64])
    const usedDelex = /cmdstat_delex:calls=[1-9]/.test(String(await server.send('INFO', 'commandstats')))
    verify(usedDelex || !bench.isSelected(NATIVE), 'Mutex should release with DELEX')
    return {
      aims: results.flatMap(evaluateAim),
      remarks: results.flatMap(describeGain),
      tables: results.map((rates) => buildRateTable(TITLE, rates)),
      charts: [],
      raw: results,
    }
  },
}
