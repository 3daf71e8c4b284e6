/** `npm run simulate -- --compare`: runs the same workloads on the releases and on today's sources. */
import type { Servers } from '../search/deployments.js'
import type { Call, History } from '../search/history.js'
import { libraryOf } from '../search/library.js'
import { runScenario } from '../search/run.js'
import type { StoreName } from '../search/scenario.js'
import { scenarioOf, WORKLOADS, type Workload } from './workloads.js'

export interface Service {
  readonly calls: number
  /** The share of the calls that got their lease while the workload was running. */
  readonly served: number
  readonly longestWaitMs: number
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
    return claim.share > 0.5 ? 'large' : waitTimeMs === 0 ? 'probes' : 'small'
  }
  const endMs = (history.calls[0]?.startedMs ?? 0) + durationMs - 100
  const served = new Set(history.holds.filter(({ grantedMs }) => grantedMs < endMs).map(({ call }) => call))
  const started = history.calls.filter(({ startedMs }) => startedMs < endMs)
  const kinds = [...new Set(started.map(kindOf))].sort()
  return Object.fromEntries(
    kinds.map((kind) => {
      const calls = started.filter((call) => kindOf(call) === kind)
      const waits = calls.map(
        ({ startedMs, waitEndedMs = endMs }) => Math.min(waitEndedMs, endMs) - startedMs,
      )
      const share = calls.filter((call) => served.has(call)).length / calls.length
      return [kind, { calls: calls.length, served: share, longestWaitMs: Math.max(...waits) }]
    }),
  )
}

/** Prints a Markdown table. Each cell has the share of calls served, their number, and the longest wait. */
export async function compareVersions(servers: Servers, store: StoreName, seed: number): Promise<void> {
  console.log('| workload | caller | c80bc81 | 6cf754c3 | today |\n| --- | --- | --: | --: | --: |')
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    const scenario = scenarioOf(workload, store, seed)
    const results: Record<string, Service>[] = []
    for (const version of ['c80bc81', '6cf754c3', undefined] as const) {
      const history = await runScenario(scenario, servers, libraryOf(version))
      results.push(serviceByCaller(workload, history, scenario.durationMs))
    }
    for (const kind of Object.keys(results[0] ?? {}).filter((each) => each !== 'long')) {
      const cells = results.map((result) => {
        const { served, calls, longestWaitMs } = result[kind] as Service
        return `${Math.round(100 * served)} % of ${calls}, ${(longestWaitMs / 1_000).toFixed(1)} s`
      })
      console.log(`| ${[name, kind, ...cells].join(' | ')} |`)
    }
  }
}
