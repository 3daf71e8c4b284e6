/**
 * Runs the two kinds of trial in a safety run. A deployment trial tests the real library under a topology's
 * faults. A mutant trial runs a deliberately broken library until the checker detects the bug.
 */
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ensureBundle } from '../../tools/test/bundle-hooks.mjs'
import { deploymentsOf, titleOf, type Deployment } from './deployments.ts'
import type { RunOptions } from './arguments.ts'
import { checkCoverage, checkHistory, checkPartialHistory } from '../checks/checker.ts'
import type { Finding } from '../checks/findings.ts'
import { countWriterWaits } from '../checks/starvation.ts'
import { now } from '../history/journal.ts'
import type { ClientName, WorkloadProfile } from '../worker/protocol.ts'
import { MutatedSource, type Mutant } from '../mutants.ts'
import { Random } from '../random.ts'
import { summariseHistory } from '../report/history-summary.ts'
import type { DeploymentResult } from '../report/report-page.ts'
import { printChecks, printCauses, printTotals } from '../report/console.ts'
import type { Fault } from '../faults/fault.ts'
import { speaksRedis, type TopologyName } from '../topologies/topology.ts'
import { TOPOLOGY_PLANS } from '../topologies/plans.ts'
import { isShared, LOCK_KINDS, lockSpecsFor } from '../workloads/lock-specs.ts'
import { Coordinator, type CoordinatorOptions } from './coordinator.ts'

const LIBRARY_ENTRY_URL = new URL('../../src/index.ts', import.meta.url).href
const DEFAULT_PROFILE = {
  longHoldRate: 0.08,
  singleAttemptRate: 0.05,
  fixedLeaseRate: 0.4,
} as const satisfies Partial<WorkloadProfile>
const PROGRESS_EVERY_MS = 20_000
const DETECTION_TIMEOUT_MS = 120_000
const COVERAGE_TIMEOUT_MS = 20_000
const LONG_RUN_MS = 90_000
/** How long faults are injected between two calm periods. */
const CALM_EVERY_MS = 150_000

export interface Counts {
  passed: number
  failed: number
}

/** The check counts and results of one deployment. */
export interface Outcome extends Counts {
  /** The deployment's figures and findings. Undefined if the deployment produced no history. */
  readonly result?: DeploymentResult | undefined
  /** Why the deployment did not finish. */
  readonly failure?: string | undefined
}

/**
 * Tests the unmodified library under a topology's faults. Returns undefined if none of the selected locks or
 * clients applies there.
 */
export async function runDeployment(
  deployment: Deployment,
  options: RunOptions,
): Promise<Outcome | undefined> {
  const { topology, acks } = deployment
  const coordinatorOptions = coordinatorOptionsOf(deployment, options)
  const { specs, clients, workerCount, seed } = coordinatorOptions
  if (specs.length === 0 || clients.length === 0) return undefined
  const { description } = TOPOLOGY_PLANS[topology]
  const kinds = [...new Set(specs.map(({ kind }) => kind))]
  console.log(
    `\n${titleOf(deployment)}: ${description}\n  ${kinds.join(', ')}; ${String(workerCount)} workers with ${clients.join(', ')}; seed ${seed}`,
  )
  await using coordinator = await Coordinator.open(coordinatorOptions)
  const serverVersion = await coordinator.version()
  const startedAt = now()
  for (const step of stepsOf(coordinator, deployment, options)) await step()
  // Reading a long history blocks the proxies for many seconds, which is an outage that no fault explains. Such a
  // run needs no extension. The short form has a short history, however slow the machine is.
  if (options.seconds === undefined || now() - startedAt < LONG_RUN_MS) await runUntilCovered(coordinator)
  const history = await coordinator.finish()
  keepHistory(coordinator, deployment, options)
  if (options.concurrency > 1) console.log(`\nresults of ${titleOf(deployment)}`)
  printTotals(history)
  const findings = checkHistory(history)
  const counts = printChecks(history, findings)
  printCauses(history)
  if (counts.failed > 0) console.log(`the histories are in ${coordinator.keep()}`)
  const failure = coordinator.crash === undefined ? undefined : `cut short by ${firstLine(coordinator.crash)}`
  return {
    ...counts,
    failure,
    result: { topology, acks, description, findings, server: serverVersion, ...summariseHistory(history) },
  }
}

/** Returns the locks, workers and workload of a deployment. */
function coordinatorOptionsOf({ topology, acks }: Deployment, options: RunOptions): CoordinatorOptions {
  const { excludedKinds, tuning } = TOPOLOGY_PLANS[topology]
  const kinds = options.objects.filter((kind) => !excludedKinds.includes(kind))
  const specs = lockSpecsFor(kinds, {
    spread: topology === 'cluster',
    mutexes: !excludedKinds.includes('mutex'),
  })
  // One deployment tests counter tokens, and the others the library's default.
  const tokens = options.tokens ?? (speaksRedis(topology) && acks === 'all' ? 'counter' : 'clock')
  return {
    topology,
    acks,
    clockTokens: tokens === 'clock' && topology !== 'zookeeper',
    seed: options.seed,
    workerCount: options.workerCount ?? tuning.workerCount,
    specs,
    clients: clientsOf(topology, options),
    profile: { ...DEFAULT_PROFILE, pauseMs: tuning.pauseMs },
    source: LIBRARY_ENTRY_URL,
    startsCalm: specs.some(isShared),
  }
}

function keepHistory(
  { folder, config }: Coordinator,
  { topology, acks }: Deployment,
  { histories }: RunOptions,
): void {
  if (histories === undefined) return
  const targetFolder = join(histories, acks === undefined ? topology : `${topology}-${String(acks)}`)
  rmSync(targetFolder, { recursive: true, force: true })
  cpSync(folder.path, targetFolder, { recursive: true })
  writeFileSync(join(targetFolder, 'terms.json'), JSON.stringify(config))
}

function firstLine(text: string): string {
  return text.split('\n')[0] ?? ''
}

export function clientsOf(topology: TopologyName, { client }: RunOptions): readonly ClientName[] {
  return TOPOLOGY_PLANS[topology].clients.filter((name) => client === undefined || name === client)
}

/**
 * Returns an error handler that marks one deployment as failed and lets the run continue with the others. A
 * deployment can fail in this way if its servers do not recover, for example.
 */
export function crashHandler(deployment: Deployment): (error: unknown) => Outcome {
  return (error) => {
    if (error instanceof TypeError) throw error
    console.log(`FAILED  ${titleOf(deployment)} could not be finished:`, error)
    return { passed: 0, failed: 1, failure: `crashed (${firstLine(String(error))})` }
  }
}

/**
 * Returns the faults to inject on a topology. A quick run (`--short`) uses the list in the topology's plan.
 * If the plan has no such list, a quick run of the `single` topology uses all faults. A quick run of any
 * other topology uses only the faults that are specific to it and need no recovery time.
 */
function faultsOf(deployment: Deployment, { short, faults: filters }: RunOptions): Fault[] {
  const { topology } = deployment
  const {
    own,
    shared,
    short: shortFaults = topology === 'single' ? undefined : faultsWithoutRecovery(Object.values(own)),
  } = TOPOLOGY_PLANS[topology]
  const candidateFaults = (short ? shortFaults : undefined) ?? Object.values({ ...own, ...shared })
  const matchingFaults = candidateFaults.filter(
    ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)),
  )
  if (matchingFaults.length > 0) return matchingFaults
  throw new TypeError(
    `--fault matches no fault of ${topology}; choose from: ${candidateFaults.map(nameOf).join('; ')}`,
  )
}

/**
 * Filters out the faults that have a recovery phase, because they take several times as long as the others.
 */
function faultsWithoutRecovery(faults: readonly Fault[]): Fault[] {
  return faults.filter((fault) => fault.settle === undefined)
}

function nameOf({ name }: Fault): string {
  return name
}

/**
 * Yields the steps of a deployment. It injects every fault at least once, even if that exceeds `--seconds`, and then
 * repeats the faults in random order until that time is up. If there are shared locks, it starts with a calm period.
 * With `--seconds`, more follow at intervals and at the end.
 */
function* stepsOf(
  coordinator: Coordinator,
  deployment: Deployment,
  options: RunOptions,
): Generator<() => Promise<void>> {
  const { seed, seconds } = options
  const random = new Random(`faults ${seed}`)
  const logProgress = createProgressLogger(deployment.topology)
  const endAt = seconds === undefined ? 0 : now() + seconds * 1_000
  const { hasCalmPeriods = true } = coordinator.config
  const calmPeriod = () => coordinator.runCalmPeriod()
  const faults = faultsOf(deployment, options)
  const repeatsCalm = hasCalmPeriods && seconds !== undefined
  if (hasCalmPeriods) yield calmPeriod
  let nextCalmAt = now() + CALM_EVERY_MS
  for (let pass = 1; pass === 1 || now() < endAt; pass++)
    for (const fault of random.shuffled(faults)) {
      if (coordinator.crash !== undefined) return
      if (pass > 1 && now() >= endAt) break
      if (repeatsCalm && now() >= nextCalmAt) {
        yield calmPeriod
        nextCalmAt = now() + CALM_EVERY_MS
      }
      yield async () => {
        await coordinator.runWithoutFaults(50, 300)
        await coordinator.inject(fault)
        logProgress()
      }
    }
  if (repeatsCalm) yield calmPeriod
}

/**
 * Keeps the workers running until every workload has run often enough to be checked. A run with few faults
 * might otherwise end too early. If stalls have excused every writer, there is one more calm period.
 */
async function runUntilCovered(coordinator: Coordinator): Promise<void> {
  let endAt = now() + COVERAGE_TIMEOUT_MS
  for (let round = 1; coordinator.crash === undefined && now() < endAt; round++) {
    const startedAt = now()
    const history = coordinator.history()
    if (checkCoverage(history).length === 0) return
    const mayAddCalm = round === 1 && history.config.hasCalmPeriods === true
    if (mayAddCalm && countWriterWaits(history).some(({ judged }) => judged === 0)) {
      console.log('  no wait of a writer could be judged so far; adding a calm period')
      await coordinator.runCalmPeriod()
      endAt = now() + COVERAGE_TIMEOUT_MS
      continue
    }
    // The workers' proxies run in this process, so reading the history blocks their traffic. Let the workers
    // run for at least twice as long as the read took.
    const pauseMs = Math.max(500, 2 * (now() - startedAt))
    await coordinator.runWithoutFaults(pauseMs, pauseMs + 500)
  }
}

function createProgressLogger(topology: TopologyName): () => void {
  const startedAt = now()
  let faultCount = 0
  let nextLogMs = PROGRESS_EVERY_MS
  return () => {
    faultCount += 1
    const elapsedMs = now() - startedAt
    if (elapsedMs < nextLogMs) return
    nextLogMs += PROGRESS_EVERY_MS
    console.log(
      `  ${topology}, ${(elapsedMs / 1_000).toFixed(0)} s: ${String(faultCount)} faults injected and healed`,
    )
  }
}

/** Runs a mutant until all of its checks have failed or the time is up. */
export async function runMutant(mutant: Mutant, options: RunOptions): Promise<Counts> {
  const { name, description, kind, topology = 'single', edit, fault, profile, detectedBy } = mutant
  using mutatedSource = edit && new MutatedSource(edit)
  const source = mutatedSource?.source ?? LIBRARY_ENTRY_URL
  await ensureBundle(source)
  const omitsRenewals = edit === undefined
  const [deployment = { topology }] = deploymentsOf(
    [topology],
    [TOPOLOGY_PLANS[topology].hasWitness === true ? 'default' : 'all'],
  )
  const objects = kind === undefined ? LOCK_KINDS : [kind]
  await using coordinator = await Coordinator.open({
    ...coordinatorOptionsOf(deployment, { ...options, objects, tokens: undefined }),
    ...{ profile, omitsRenewals, source, watchdogMs: mutant.watchdogMs, startsCalm: false },
  })
  const startedAt = now()
  let missingChecks = detectedBy
  for (let round = 1; coordinator.crash === undefined && now() - startedAt < DETECTION_TIMEOUT_MS; round++) {
    // Let the workers run for longer in each iteration. Checking the history blocks this process, and takes
    // longer as the history grows. Leases that are lost during a check do not count as evidence of the bug,
    // so the workers need enough time between checks.
    if (fault === undefined)
      await coordinator.runWithoutFaults(900 * Math.min(round, 6), 1_100 * Math.min(round, 6))
    else await coordinator.inject(fault)
    const findings = findingsSoFar(coordinator)
    missingChecks = detectedBy.filter((check) => !findings.some((finding) => finding.check === check))
    if (missingChecks.length > 0) continue
    const seconds = ((now() - startedAt) / 1_000).toFixed(1)
    console.log(`  ok    detected by ${detectedBy.join(', ')} after ${seconds} s: ${name} (${description})`)
    return { passed: 1, failed: 0 }
  }
  console.log(`FAILED  not detected by ${missingChecks.join(', ')}: ${name} (${description})`)
  if (coordinator.crash !== undefined) console.log(`        ${coordinator.crash}`)
  return { passed: 0, failed: 1 }
}

function findingsSoFar(coordinator: Coordinator): Finding[] {
  const readAt = now()
  // Ignore two-holder violations with a timestamp after `readAt`, because they are only predictions. The
  // checker assumes that a current holder keeps the lock until its lease expires, but it may release earlier.
  return checkPartialHistory(coordinator.history()).filter(
    ({ check, at }) => check !== 'overlap' || at <= readAt,
  )
}
