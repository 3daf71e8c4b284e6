/**
 * Entry point of the safety run: workers compete for locks while faults are injected, and the checker then
 * analyses the recorded history. See `--help`. The last line of output counts the passed and failed checks.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { settingsOf, type Setting } from './acks.js'
import { HELP, parseArguments, type RunOptions } from './arguments.js'
import { figuresOf } from './figures-page.js'
import { runJob } from './jobs.js'
import { MUTANTS, type Mutant } from './mutants.js'
import { pageOf, type Unfinished } from './report-page.js'
import { speaksRedis } from './shape.js'
import { shownPage, type Result } from '../test/faults/limits/page.js'
import { SHOWN } from '../test/faults/limits/shown.js'
import type { Verdict } from '../test/faults/limits/stage.js'
import { clientsOf, crashed, type Counts, type Outcome } from './trials.js'

/**
 * The mutants that `--short` runs: one each for locks, read/write locks, permits, notifications, starvation,
 * replicas and the other stores.
 */
const SHORT_MUTANTS: readonly string[] = [
  'release-blind',
  'writer-unasked',
  'permit-short',
  'release-mute',
  'reservation-ignored',
  'no-wait',
  'row-overwritten',
  'cancel-believed',
  'look-forgotten',
  'gap-entered',
]

/** Reproduces each known limit and tries its remedies. */
async function demonstrate(): Promise<Counts & { readonly results: readonly Result[] }> {
  console.log('\nknown limits')
  const counts = { passed: 0, failed: 0 }
  const results: Result[] = []
  const judged = (expected: Verdict, seen: Verdict, what: string): void => {
    counts[seen === expected ? 'passed' : 'failed'] += 1
    console.log(`${seen === expected ? '  ok  ' : 'FAILED'}  ${what}: ${seen}`)
  }
  for (const shown of SHOWN) {
    const without = await shown.without()
    judged('two holders', without, shown.title)
    console.log(`          ${shown.made}`)
    const seen: Verdict[] = []
    for (const { what, then, trial } of shown.remedies) {
      const verdict = await trial()
      judged(then, verdict, `  with ${what}`)
      seen.push(verdict)
    }
    results.push({ shown, without, with: seen })
  }
  return { ...counts, results }
}

function writeReport(
  { report, figures }: RunOptions,
  outcomes: ReadonlyMap<Setting, Outcome>,
  { mutants, shown }: { readonly mutants: readonly Tried[]; readonly shown: readonly Result[] },
): void {
  const ran = [...outcomes.values()].flatMap((outcome) => outcome.ran ?? [])
  const unfinished = [...outcomes].flatMap(([setting, { failure }]): Unfinished[] =>
    failure === undefined ? [] : [{ ...setting, reason: failure }],
  )
  if (figures !== undefined) writeFileSync(figures, figuresOf(ran))
  if (report === undefined) return
  const command = ['npm run test:safety --', ...process.argv.slice(2)].join(' ')
  const date = new Date().toISOString().slice(0, 10)
  const before = existsSync(report) ? readFileSync(report, 'utf8') : ''
  writeFileSync(report, pageOf(ran, { command, date, mutants, shown: shownPage(shown), unfinished, before }))
}

/**
 * Returns the mutant that `--mutant` names, whatever its topology, or else the mutants of the selected
 * topologies.
 */
function chosenMutants(options: RunOptions): readonly Mutant[] {
  const { short, mutant, shapes } = options
  const possible = MUTANTS.filter(({ shape = 'single' }) => clientsOf(shape, options).length > 0)
  if (mutant !== undefined) return possible.filter(({ name }) => name === mutant)
  const here = possible.filter(({ shape = 'single' }) => shapes.includes(shape))
  return short ? here.filter(({ name }) => SHORT_MUTANTS.includes(name)) : here
}

interface Tried extends Mutant {
  readonly caught: boolean
}

async function sideBySide<T>(
  atOnce: number,
  all: readonly T[],
  work: (one: T) => Promise<void>,
): Promise<void> {
  const left = [...all]
  const lane = async (): Promise<void> => {
    for (let one = left.shift(); one !== undefined; one = left.shift()) await work(one)
  }
  await Promise.all(Array.from({ length: atOnce }, lane))
}

async function main(args: readonly string[]): Promise<number> {
  const options = parseArguments(args)
  if (options === undefined) {
    console.log(HELP)
    return 0
  }
  const counts: Counts = { passed: 0, failed: 0 }
  const add = ({ passed, failed }: Counts): void => {
    counts.passed += passed
    counts.failed += failed
  }
  const mutants = chosenMutants(options)
  if (mutants.length > 0) console.log(`mutants: seed ${options.seed}`)
  const tried: Tried[] = []
  await sideBySide(options.atOnce, mutants, async (mutant) => {
    const result = await runJob({ mutant: mutant.name, options })
    if (result === undefined) return
    add(result)
    tried.push({ ...mutant, caught: result.failed === 0 })
  })
  if (options.mutant === undefined || options.mutant === 'none') {
    const all = !options.short && options.faults.length === 0 && options.shapes.some(speaksRedis)
    const demonstrated = all ? await demonstrate() : { passed: 0, failed: 0, results: [] }
    add(demonstrated)
    const settings = settingsOf(options.shapes, options.acks)
    const pending: Outcome = { passed: 0, failed: 0, failure: 'the run was stopped first' }
    const outcomes = new Map(settings.map((setting) => [setting, pending]))
    await sideBySide(options.atOnce, settings, async (setting) => {
      const outcome = await runJob({ setting, options }).catch(crashed(setting))
      if (outcome === undefined) outcomes.delete(setting)
      else {
        add(outcome)
        outcomes.set(setting, outcome)
      }
      // Rewrite the report after each deployment, so that an interrupted run still leaves its results.
      writeReport(options, outcomes, { mutants: tried, shown: demonstrated.results })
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
