/**
 * Entry point of the safety run: workers compete for locks while faults are injected, and the checker then
 * analyses the recorded history. See `--help`. The last line of output counts the passed and failed checks.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { deploymentsOf, type Deployment } from './runner/deployments.ts'
import { HELP, parseArguments, type RunOptions } from './runner/arguments.ts'
import { runJob } from './runner/jobs.ts'
import { MUTANTS, type Mutant } from './mutants.ts'
import { renderReport, type UnfinishedDeployment } from './report/report-page.ts'
import { speaksRedis } from './topologies/topology.ts'
import { renderKnownLimits, type LimitResult } from '../test/faults/limits/report-section.ts'
import { KNOWN_LIMITS } from '../test/faults/limits/known-limits.ts'
import type { Verdict } from '../test/faults/limits/fixture.ts'
import { clientsOf, crashHandler, type Counts, type Outcome } from './runner/trials.ts'

/** Reproduces each known scenario in which a lock can have two holders, then repeats it with each remedy. */
async function demonstrateKnownLimits(): Promise<Counts & { readonly results: readonly LimitResult[] }> {
  console.log('\nknown limits')
  const counts = { passed: 0, failed: 0 }
  const results: LimitResult[] = []
  const printVerdict = (expected: Verdict, actual: Verdict, label: string): void => {
    counts[actual === expected ? 'passed' : 'failed'] += 1
    console.log(`${actual === expected ? '  ok  ' : 'FAILED'}  ${label}: ${actual}`)
  }
  for (const knownLimit of KNOWN_LIMITS) {
    const verdictWithoutRemedy = await knownLimit.reproduce()
    printVerdict('two holders', verdictWithoutRemedy, knownLimit.title)
    console.log(`          ${knownLimit.steps}`)
    const remedyVerdicts: Verdict[] = []
    for (const { what, then, trial } of knownLimit.remedies) {
      const verdict = await trial()
      printVerdict(then, verdict, `  with ${what}`)
      remedyVerdicts.push(verdict)
    }
    results.push({ limit: knownLimit, withoutRemedy: verdictWithoutRemedy, withRemedies: remedyVerdicts })
  }
  return { ...counts, results }
}

function writeReport(
  file: string,
  outcomes: ReadonlyMap<Deployment, Outcome>,
  limits: readonly LimitResult[],
): void {
  const results = [...outcomes.values()].flatMap((outcome) => outcome.result ?? [])
  const unfinished = [...outcomes].flatMap(([deployment, { failure }]): UnfinishedDeployment[] =>
    failure === undefined ? [] : [{ ...deployment, reason: failure }],
  )
  const command = ['npm run test:safety --', ...process.argv.slice(2)].join(' ')
  const date = new Date().toISOString().slice(0, 10)
  const manifest = readFileSync(new URL('../package.json', import.meta.url), 'utf8')
  const { version } = JSON.parse(manifest) as { version: string }
  writeFileSync(
    file,
    renderReport(results, { command, version, date, knownLimits: renderKnownLimits(limits), unfinished }),
  )
}

/** Returns the mutants of the selected topologies, or the one that `--mutant` names, regardless of its topology. */
function selectMutants(options: RunOptions): readonly Mutant[] {
  const { mutant = 'all', topologies } = options
  return MUTANTS.filter(
    ({ name, topology = 'single' }) =>
      clientsOf(topology, options).length > 0 &&
      (mutant === 'all' ? topologies.includes(topology) : name === mutant),
  )
}

async function runInParallel<T>(
  concurrency: number,
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<void> {
  const remainingItems = [...items]
  const processRemainingItems = async (): Promise<void> => {
    for (let item = remainingItems.shift(); item !== undefined; item = remainingItems.shift())
      await work(item)
  }
  await Promise.all(Array.from({ length: concurrency }, processRemainingItems))
}

async function main(args: readonly string[]): Promise<number> {
  const options = parseArguments(args)
  if (options === undefined) {
    console.log(HELP)
    return 0
  }
  const counts: Counts = { passed: 0, failed: 0 }
  const addCounts = ({ passed, failed }: Counts): void => {
    counts.passed += passed
    counts.failed += failed
  }
  const mutants = selectMutants(options)
  if (mutants.length > 0) console.log(`mutants: seed ${options.seed}`)
  await runInParallel(options.concurrency, mutants, async (mutant) => {
    const result = await runJob({ mutant: mutant.name, options })
    if (result !== undefined) addCounts(result)
  })
  if (options.mutant === undefined || options.mutant === 'none') {
    const includesKnownLimits =
      !options.short && options.faults.length === 0 && options.topologies.some(speaksRedis)
    const knownLimits = includesKnownLimits
      ? await demonstrateKnownLimits()
      : { passed: 0, failed: 0, results: [] }
    addCounts(knownLimits)
    const deployments = deploymentsOf(options.topologies, options.acks)
    const unfinishedOutcome: Outcome = { passed: 0, failed: 0, failure: 'the run was stopped first' }
    const outcomes = new Map(deployments.map((deployment) => [deployment, unfinishedOutcome]))
    await runInParallel(options.concurrency, deployments, async (deployment) => {
      const outcome = await runJob({ deployment, options }).catch(crashHandler(deployment))
      if (outcome === undefined) outcomes.delete(deployment)
      else {
        addCounts(outcome)
        outcomes.set(deployment, outcome)
      }
      // Rewrite the report after each deployment, so that an interrupted run still leaves its results.
      if (options.report !== undefined) writeReport(options.report, outcomes, knownLimits.results)
    })
  }
  console.log(`${String(counts.passed)} passed, ${String(counts.failed)} failed`)
  return counts.failed === 0 ? 0 : 1
}

// Exit explicitly, so that the exit handlers also run after a signal.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof TypeError ? `safety run: ${error.message}` : error)
  process.exitCode = error instanceof TypeError ? 2 : 1
}
