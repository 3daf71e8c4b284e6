/** Measures free locks on servers that are a millisecond away, where round trips decide the speed. */
import { LOCK, onDatabases, onRedis, type Contender } from '../contenders/index.mjs'
import { atLeast } from '../support/aims.js'
import { labelOf, mergeFindings, ratio } from '../support/case.js'
import type { AimResult, BenchContext, Case, Findings } from '../support/case.js'
import { DATABASES } from '../support/databases.js'
import { buildRateTable, measureNewNames, RATE_METRIC, titleOf, type Rates } from '../support/new-names.js'
import { startRelay } from '../support/relay.js'
import { best, withPipelining } from '../support/settings.js'

const ROUND_TRIP_MS = 1
const CALLER_COUNTS = [1, 16, 64]
const MIN_RATIO_WITH_ONE_CALLER = 0.95

interface Store {
  readonly name: string
  readonly url: string
  /** The first is the one that the aims are about. */
  readonly contenders: readonly Contender[]
}

function evaluateAim({ name, contenders }: Store, rates: Rates): readonly AimResult[] {
  const lock = rates.all.find(({ contender }) => contender === contenders[0])
  const peer = best(
    rates.all.filter(({ contender }) => contender.kind === 'peer'),
    RATE_METRIC,
  )
  if (lock === undefined || peer === undefined) return []
  const minRatio = rates.callers === 1 ? MIN_RATIO_WITH_ONE_CALLER : 1
  const aim = `${titleOf(name, rates)}: Lock ≥ ${minRatio} × ${labelOf(peer.contender)}`
  return [atLeast(aim, ratio(lock, peer, RATE_METRIC.of), minRatio)]
}

async function measureStore(bench: BenchContext, store: Store): Promise<Findings> {
  using relay = await startRelay(store.url, ROUND_TRIP_MS)
  const urls = new Map(store.contenders.map((contender) => [contender, relay.url]))
  const results = await measureNewNames(bench, urls, CALLER_COUNTS)
  return {
    aims: results.flatMap((rates) => evaluateAim(store, rates)),
    tables: results.map((rates) => buildRateTable(store.name, rates)),
    charts: [],
    raw: results,
  }
}

export const latency: Case = {
  name: 'latency',
  title: 'A server one millisecond away',
  description: `Callers acquire and release free locks, with a new name for each call. A relay on the same machine adds ${ROUND_TRIP_MS} ms to each round trip. The databases have their default durability. Holdfast uses three connections to them unless noted, and the others 16.`,
  async run(bench): Promise<Findings> {
    const peers = onRedis.filter(({ file }) => file === 'redis-semaphore').flatMap(withPipelining)
    const parts = [
      await measureStore(bench, { name: 'Redis', url: bench.server.url, contenders: [LOCK, ...peers] }),
    ]
    for (const { name, client, start } of DATABASES) {
      await using server = await start()
      const contenders = onDatabases.filter(
        (each) => each.client === client && (each.kind !== 'baseline' || each.file === 'session-lock'),
      )
      parts.push(
        await measureStore(bench, { name, url: server.url.replace(/^mariadb/, 'mysql'), contenders }),
      )
    }
    return mergeFindings(parts)
  },
}
