/** `npm run simulate -- --compare`: runs the same workloads on a release and on today's sources. */
import { quantile } from '../../../bench/support/statistics.ts'
import type { Servers } from '../search/deployments.ts'
import type { Call, History } from '../search/history.ts'
import { libraryOf } from '../search/library.ts'
import { runScenario } from '../search/run.ts'
import type { StoreName } from '../search/scenario.ts'
import { compareRow, HEADER, type Figures } from './figures.ts'
import { scenarioOf, WORKLOADS, type Workload } from './workloads.ts'

export interface Service {
  readonly calls: number
  /** The share of the calls that got their lease while the workload was running. */
  readonly served: number
  /** The share of the calls whose `waitTime` ran out. */
  readonly timedOut: number
  readonly waitsMs: readonly number[]
}

/** Returns how each kind of caller fared. What happens after the last call has started does not count. */
export function serviceByCaller(
  workload: Workload,
  history: History,
  durationMs: number,
): Record<string, Service> {
  const roles = Object.entries(workload).flatMap(([role, processes]) => processes.map(() => role))
  const kindOf = ({ process, claim, waitTimeMs }: Call): string => {
    const role = roles[Number(process.name.slice(1))] as string
    if (role !== 'local') return role
    if (claim.names.length > 1) return `${claim.names.length} locks`
    return claim.share > 0.5 ? 'large' : waitTimeMs === 0 ? 'probes' : 'small'
  }
  const { endMs } = spanOf(history, durationMs)
  const served = new Set(history.holds.filter(({ grantedMs }) => grantedMs < endMs).map(({ call }) => call))
  const started = history.calls.filter(({ startedMs }) => startedMs < endMs)
  const kinds = [...new Set(started.map(kindOf))].sort()
  return Object.fromEntries(
    kinds.map((kind) => {
      const calls = started.filter((call) => kindOf(call) === kind)
      const waitsMs = calls.map(
        ({ startedMs, waitEndedMs = endMs }) => Math.min(waitEndedMs, endMs) - startedMs,
      )
      const share = calls.filter((call) => served.has(call)).length / calls.length
      const timedOut = calls.filter(({ wasRefused }) => wasRefused).length / calls.length
      return [kind, { calls: calls.length, served: share, timedOut, waitsMs }]
    }),
  )
}

/** The workload runs from its first call until shortly before its callers stop. */
function spanOf({ calls }: History, durationMs: number): { startMs: number; endMs: number } {
  const startMs = calls[0]?.startedMs ?? 0
  return { startMs, endMs: startMs + durationMs - 100 }
}

/** Returns the rows of one run: each kind of caller, and then the totals. */
function rowsOf(workload: Workload, history: History, durationMs: number): Record<string, Figures> {
  const { startMs, endMs } = spanOf(history, durationMs)
  const rows: Record<string, Figures> = {}
  const services = Object.entries(serviceByCaller(workload, history, durationMs))
  for (const [kind, { calls, served, timedOut, waitsMs }] of services.filter(([each]) => each !== 'long'))
    rows[kind] = {
      grants: calls * served,
      'served, %': 100 * served,
      'timeouts, %': 100 * timedOut,
      'p99 wait, ms': quantile(waitsMs, 0.99),
      'longest wait, ms': Math.max(...waitsMs),
    }
  const commands = history.timeline.filter(
    ({ isCommand, atMs }) => isCommand && atMs >= startMs && atMs < endMs,
  )
  const grants = history.holds.filter(({ grantedMs }) => grantedMs < endMs)
  const cost = commands.length === 0 ? {} : { 'commands a grant': commands.length / grants.length }
  return { ...rows, all: { ...cost, violations: history.findings.length } }
}

export interface Comparison {
  readonly release: string
  readonly store: StoreName
  readonly seed: number
  /** Selects the workloads whose names contain one of these texts. */
  readonly filters: readonly string[]
}

/** Yields the lines of the report, as soon as each workload has run. */
export async function* compareWithRelease(
  servers: Servers,
  { release, store, seed, filters }: Comparison,
): AsyncGenerator<string> {
  const workloads = selectWorkloads(filters)
  let worseCount = 0
  yield `${release} → today, on ${store} with seed ${seed}\n\n${HEADER}`
  for (const [name, workload] of workloads) {
    const scenario = scenarioOf(workload, store, seed)
    const measure = async (version?: string): Promise<Record<string, Figures>> =>
      rowsOf(workload, await runScenario(scenario, servers, libraryOf(version)), scenario.durationMs)
    const [before, now] = [await measure(release), await measure()]
    yield name
    for (const kind of Object.keys({ ...before, ...now })) {
      const row = compareRow(kind, before[kind] ?? {}, now[kind] ?? {})
      worseCount += row.worseCount
      yield row.text
    }
  }
  yield `\nClearly worse: ${worseCount}. Another --seed shows whether a difference is chance.`
}

function selectWorkloads(filters: readonly string[]): [string, Workload][] {
  const names = Object.keys(WORKLOADS)
  const unknown = filters.find((text) => !names.some((name) => name.includes(text)))
  if (unknown !== undefined)
    throw new RangeError(`No workload has '${unknown}' in its name. They are:\n  ${names.join('\n  ')}`)
  return Object.entries(WORKLOADS).filter(([name]) => filters.some((text) => name.includes(text)))
}
