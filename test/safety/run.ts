/**
 * The safety run: worker processes take turns on locks while faults are made, and what they wrote down is judged.
 * See `--help`. The last line counts the checks.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { settingsOf, titleOf, type Setting } from './acks.js'
import { HELP, parseArguments, type RunOptions } from './arguments.js'
import { checkCoverage, judge, judgeSoFar } from './checker.js'
import { figuresOf } from './figures-page.js'
import { now } from './journal.js'
import type { ClientName, Manners } from './messages.js'
import { BrokenCopy, MUTANTS, type Mutant } from './mutants.js'
import { Random } from './random.js'
import { pageOf, type Ran } from './report-page.js'
import { printChecks, printExpected, printTable, printTotals } from './report.js'
import type { Fault } from './scene.js'
import { speaksRedis, type ShapeName } from './shape.js'
import { SHAPE_PLANS } from './shapes.js'
import { shownPage, type Result } from './shown/page.js'
import { SHOWN } from './shown/shown.js'
import type { Verdict } from './shown/stage.js'
import { thingsOf } from './things.js'
import { World } from './world.js'

const SOURCE = new URL('../../src/index.ts', import.meta.url).href
const MANNERS = { greed: 0.08, haste: 0.05, leased: 0.4 } as const satisfies Partial<Manners>
/** Those of the short form: a lock, readers and writers, permits, messages, replicas, each database. */
const SHORT_MUTANTS: readonly string[] = [
  'release-blind',
  'writer-unasked',
  'permit-short',
  'release-mute',
  'no-wait',
  'row-overwritten',
  'look-forgotten',
  'gap-entered',
]
const PROGRESS_EVERY_MS = 20_000
const CAUGHT_WITHIN_MS = 120_000
const ENOUGH_WITHIN_MS = 20_000

interface Counts {
  passed: number
  failed: number
}

/** The library as it is, under all faults of a shape. Undefined: none of the objects has a sense there. */
async function honest(setting: Setting, options: RunOptions): Promise<(Counts & Ran) | undefined> {
  const { shape, acks } = setting
  const { seed } = options
  const { without, what, pace } = SHAPE_PLANS[shape]
  const { restMs } = pace
  const workers = options.workers ?? pace.workers
  const kinds = options.objects.filter((kind) => !without.includes(kind))
  const clients = clientsOf(shape, options)
  if (kinds.length === 0 || clients.length === 0) return undefined
  const things = thingsOf(kinds, { spread: shape === 'cluster', mutexes: !without.includes('mutex') })
  console.log(
    `\n${titleOf(setting)}: ${what}\n  ${kinds.join(', ')}; ${String(workers)} workers with ${clients.join(', ')}; seed ${seed}`,
  )
  const parts = {
    shape,
    acks,
    seed,
    workers,
    things,
    clients,
    manners: { ...MANNERS, restMs },
    source: SOURCE,
  }
  await using world = await World.open(parts)
  await makeFaults(world, shape, options)
  await workOn(world)
  const story = await world.finish()
  printTotals(story)
  if (!options.short) printTable(story)
  const findings = judge(story)
  const counts = printChecks(story, findings)
  printExpected(story)
  if (counts.failed > 0) console.log(`the histories are in ${world.keep()}`)
  return { ...counts, shape, acks, what, story, findings, server: await world.version() }
}

function clientsOf(shape: ShapeName, { client }: RunOptions): readonly ClientName[] {
  return SHAPE_PLANS[shape].clients.filter((name) => client === undefined || name === client)
}

/** Servers that do not come back from a fault end a shape, not the run. */
function told(setting: Setting): (error: unknown) => Counts {
  return (error) => {
    if (error instanceof TypeError) throw error
    console.log(`FAILED  ${titleOf(setting)} could not be finished:`, error)
    return { passed: 0, failed: 1 }
  }
}

/** In the short form other shapes than the first show only what is their own, unless they say which. */
function faultsOf(shape: ShapeName, { short, faults: words }: RunOptions): Fault[] {
  const {
    own,
    shared,
    short: few = shape === 'single' ? undefined : brief(Object.values(own)),
  } = SHAPE_PLANS[shape]
  const all = (short ? few : undefined) ?? Object.values({ ...own, ...shared })
  const chosen = all.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (chosen.length > 0) return chosen
  throw new TypeError(`--fault must be in the name of a fault of ${shape}: ${all.map(nameOf).join('; ')}`)
}

/** What has to settle takes as long as several others. */
function brief(faults: readonly Fault[]): Fault[] {
  return faults.filter((fault) => fault.settle === undefined)
}

function nameOf({ name }: Fault): string {
  return name
}

/** What cannot be promised, made to happen on purpose. */
async function demonstrate(): Promise<Counts & { readonly results: readonly Result[] }> {
  console.log('\nwhat cannot be promised')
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
  ran: readonly Ran[],
  { mutants, shown }: { readonly mutants: readonly Tried[]; readonly shown: readonly Result[] },
): void {
  if (figures !== undefined) writeFileSync(figures, figuresOf(ran))
  if (report === undefined) return
  const command = ['npm run test:safety --', ...process.argv.slice(2)].join(' ')
  const date = new Date().toISOString().slice(0, 10)
  const before = existsSync(report) ? readFileSync(report, 'utf8') : ''
  writeFileSync(report, pageOf(ran, { command, date, mutants, shown: shownPage(shown), before }))
}

/** Every fault once, however long that takes, and then over again in another order until the time is over. */
async function makeFaults(world: World, shape: ShapeName, options: RunOptions): Promise<void> {
  const { seed, seconds } = options
  const random = new Random(`faults ${seed}`)
  const tellProgress = progress(shape)
  const endAt = seconds === undefined ? 0 : now() + seconds * 1_000
  for (let pass = 1; pass === 1 || now() < endAt; pass++)
    for (const fault of random.shuffled(faultsOf(shape, options))) {
      if (world.crash !== undefined || (pass > 1 && now() >= endAt)) return
      await world.rest(50, 300)
      await world.make(fault)
      tellProgress()
    }
}

/** A few faults, each made once, may be over before every lock was held often enough. */
async function workOn(world: World): Promise<void> {
  const endAt = now() + ENOUGH_WITHIN_MS
  while (world.crash === undefined && now() < endAt && checkCoverage(world.story()).length > 0)
    await world.rest(500, 1_000)
}

function progress(shape: ShapeName): () => void {
  const startedAt = now()
  let faults = 0
  let next = PROGRESS_EVERY_MS
  return () => {
    faults += 1
    const ms = now() - startedAt
    if (ms < next) return
    next += PROGRESS_EVERY_MS
    console.log(`  ${shape}, ${(ms / 1_000).toFixed(0)} s: ${String(faults)} faults made and healed`)
  }
}

/** A broken lock, until a check finds it. */
async function broken(mutant: Mutant, options: RunOptions): Promise<Counts> {
  using copy = new BrokenCopy(mutant)
  const { source } = copy
  const { manners, shape = 'single' } = mutant
  const { without } = SHAPE_PLANS[shape]
  const things = thingsOf([mutant.kind], {
    spread: shape === 'cluster',
    mutexes: !without.includes('mutex'),
  })
  const { seed } = options
  const workers = options.workers ?? SHAPE_PLANS[shape].pace.workers
  const clients = clientsOf(shape, options)
  const [setting] = settingsOf([shape], [mutant.acks ?? 'all'])
  await using world = await World.open({
    shape,
    acks: setting?.acks,
    seed,
    workers,
    things,
    clients,
    manners,
    source,
  })
  const startedAt = now()
  for (let turn = 0; world.crash === undefined && now() - startedAt < CAUGHT_WITHIN_MS; turn++) {
    const fault = mutant.faults[turn % mutant.faults.length]
    // Judging takes longer each time, and what is lost while we stand still is no finding.
    if (fault === undefined) await world.rest(900 * Math.min(turn + 1, 6), 1_100 * Math.min(turn + 1, 6))
    else await world.make(fault)
    if (found(world, mutant, startedAt)) return { passed: 1, failed: 0 }
  }
  console.log(`FAILED  not found: ${mutant.name} (${mutant.what})`)
  if (world.crash !== undefined) console.log(`        ${world.crash}`)
  return { passed: 0, failed: 1 }
}

function found(world: World, { name, what, caughtBy }: Mutant, startedAt: number): boolean {
  const story = world.story()
  const finding = judgeSoFar(story).find(({ check }) => caughtBy.includes(check))
  if (finding === undefined) return false
  const seconds = ((now() - startedAt) / 1_000).toFixed(1)
  console.log(`  ok    found after ${seconds} s: ${name} (${what})`)
  console.log(`        ${finding.what}`)
  return true
}

/** One by its name, wherever it is tried; else those of the shapes. */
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
  if (mutants.length > 0) console.log(`locks that are broken on purpose: seed ${options.seed}`)
  const tried: Tried[] = []
  for (const mutant of mutants) {
    const result = await broken(mutant, options)
    add(result)
    tried.push({ ...mutant, caught: result.failed === 0 })
  }
  if (options.mutant === undefined || options.mutant === 'none') {
    const ran: Ran[] = []
    const all = !options.short && options.faults.length === 0 && options.shapes.some(speaksRedis)
    const demonstrated = all ? await demonstrate() : { passed: 0, failed: 0, results: [] }
    add(demonstrated)
    const settings = settingsOf(options.shapes, options.acks)
    const placeOf = ({ shape, acks }: Setting): number =>
      settings.findIndex((setting) => setting.shape === shape && setting.acks === acks)
    await sideBySide(options.atOnce, settings, async (setting) => {
      const result = await honest(setting, options).catch(told(setting))
      if (result === undefined) return
      add(result)
      if (!('story' in result)) return
      ran.push(result)
      // Written anew after each, so that a run that is cut short leaves what it has.
      const inOrder = [...ran].sort((one, other) => placeOf(one) - placeOf(other))
      writeReport(options, inOrder, { mutants: tried, shown: demonstrated.results })
    })
  }
  console.log(`${String(counts.passed)} passed, ${String(counts.failed)} failed`)
  return counts.failed === 0 ? 0 : 1
}

// So that what runs at the exit runs then too.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

try {
  process.exitCode = await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof TypeError ? `safety run: ${error.message}` : error)
  process.exitCode = error instanceof TypeError ? 2 : 1
}
