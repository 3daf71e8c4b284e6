/**
 * The parts of a safety run that start workers: one deployment under its faults, or one mutant until it is
 * detected.
 */
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { settingsOf, titleOf, type Setting } from './acks.js'
import type { RunOptions } from './arguments.js'
import { checkCoverage, judge, judgeSoFar } from './checker.js'
import { now } from './journal.js'
import type { ClientName, Manners } from './messages.js'
import { BrokenCopy, type Mutant } from './mutants.js'
import { Random } from './random.js'
import type { Ran } from './report-page.js'
import { printChecks, printExpected, printTable, printTotals } from './report.js'
import type { Fault } from './scene.js'
import type { ShapeName } from './shape.js'
import { SHAPE_PLANS } from './shapes.js'
import { thingsOf } from './things.js'
import { World } from './world.js'

const SOURCE = new URL('../src/index.ts', import.meta.url).href
const MANNERS = { greed: 0.08, haste: 0.05, leased: 0.4 } as const satisfies Partial<Manners>
const PROGRESS_EVERY_MS = 20_000
const CAUGHT_WITHIN_MS = 120_000
const ENOUGH_WITHIN_MS = 20_000

export interface Counts {
  passed: number
  failed: number
}

/** The check counts and results of one deployment. */
export interface Outcome extends Counts {
  /** Undefined if the deployment produced no history. */
  readonly ran?: Ran | undefined
  /** Why the deployment did not finish. */
  readonly failure?: string | undefined
}

/**
 * Tests the unmodified library under a topology's faults. Returns undefined if none of the selected locks or
 * clients applies there.
 */
export async function honest(setting: Setting, options: RunOptions): Promise<Outcome | undefined> {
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
  const server = await world.version()
  await makeFaults(world, shape, options)
  await workOn(world)
  const story = await world.finish()
  keepHistory(world, setting, options)
  if (options.atOnce > 1) console.log(`\nresults of ${titleOf(setting)}`)
  printTotals(story)
  if (!options.short) printTable(story)
  const findings = judge(story)
  const counts = printChecks(story, findings)
  printExpected(story)
  if (counts.failed > 0) console.log(`the histories are in ${world.keep()}`)
  const failure = world.crash === undefined ? undefined : `cut short by ${firstLine(world.crash)}`
  return { ...counts, failure, ran: { shape, acks, what, story, findings, server } }
}

function keepHistory({ folder, terms }: World, { shape, acks }: Setting, { histories }: RunOptions): void {
  if (histories === undefined) return
  const target = join(histories, acks === undefined ? shape : `${shape}-${String(acks)}`)
  rmSync(target, { recursive: true, force: true })
  cpSync(folder.path, target, { recursive: true })
  writeFileSync(join(target, 'terms.json'), JSON.stringify(terms))
}

function firstLine(text: string): string {
  return text.split('\n')[0] ?? ''
}

export function clientsOf(shape: ShapeName, { client }: RunOptions): readonly ClientName[] {
  return SHAPE_PLANS[shape].clients.filter((name) => client === undefined || name === client)
}

/**
 * Returns an error handler that fails one deployment, for example if its servers do not recover, and lets the
 * run continue.
 */
export function crashed(setting: Setting): (error: unknown) => Outcome {
  return (error) => {
    if (error instanceof TypeError) throw error
    console.log(`FAILED  ${titleOf(setting)} could not be finished:`, error)
    return { passed: 0, failed: 1, failure: `crashed (${firstLine(String(error))})` }
  }
}

/**
 * Returns the faults to inject. With `--short`, topologies other than `single` use their `short` list, or else
 * only their own faults.
 */
function faultsOf(shape: ShapeName, { short, faults: words }: RunOptions): Fault[] {
  const {
    own,
    shared,
    short: few = shape === 'single' ? undefined : brief(Object.values(own)),
  } = SHAPE_PLANS[shape]
  const all = (short ? few : undefined) ?? Object.values({ ...own, ...shared })
  const chosen = all.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (chosen.length > 0) return chosen
  throw new TypeError(`--fault matches no fault of ${shape}; choose from: ${all.map(nameOf).join('; ')}`)
}

/** Drops the faults that have a recovery phase, which take several times as long as the others. */
function brief(faults: readonly Fault[]): Fault[] {
  return faults.filter((fault) => fault.settle === undefined)
}

function nameOf({ name }: Fault): string {
  return name
}

/**
 * Injects every fault once, however long that takes, then repeats them in new random orders until the time is
 * up.
 */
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

/**
 * Keeps the workers running until the coverage check passes, since a few faults may end before every lock was
 * held often enough.
 */
async function workOn(world: World): Promise<void> {
  const endAt = now() + ENOUGH_WITHIN_MS
  while (world.crash === undefined && now() < endAt) {
    const startedAt = now()
    if (checkCoverage(world.story()).length === 0) return
    // Reading the history blocks the proxies, so the workers get more time than that took.
    const restMs = Math.max(500, 2 * (now() - startedAt))
    await world.rest(restMs, restMs + 500)
  }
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
    console.log(`  ${shape}, ${(ms / 1_000).toFixed(0)} s: ${String(faults)} faults injected and healed`)
  }
}

/** Runs a mutant until a check detects it or the time is up. */
export async function broken(mutant: Mutant, options: RunOptions): Promise<Counts> {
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
    watchdogMs: mutant.watchdogMs,
    source,
  })
  const startedAt = now()
  for (let turn = 0; world.crash === undefined && now() - startedAt < CAUGHT_WITHIN_MS; turn++) {
    const fault = mutant.faults[turn % mutant.faults.length]
    // Checking takes longer as the history grows, and losses during a coordinator stall are excused, so
    // lengthen the pauses.
    if (fault === undefined) await world.rest(900 * Math.min(turn + 1, 6), 1_100 * Math.min(turn + 1, 6))
    else await world.make(fault)
    if (found(world, mutant, startedAt)) return { passed: 1, failed: 0 }
  }
  console.log(`FAILED  not detected: ${mutant.name} (${mutant.what})`)
  if (world.crash !== undefined) console.log(`        ${world.crash}`)
  return { passed: 0, failed: 1 }
}

function found(world: World, { name, what, caughtBy }: Mutant, startedAt: number): boolean {
  const readAt = now()
  // A running hold counts until its deadline, although its holder may yet release it or notice a loss.
  const finding = judgeSoFar(world.story())
    .filter(({ check, at }) => check !== 'overlap' || at <= readAt)
    .find(({ check }) => caughtBy.includes(check))
  if (finding === undefined) return false
  const seconds = ((now() - startedAt) / 1_000).toFixed(1)
  console.log(`  ok    detected after ${seconds} s: ${name} (${what})`)
  console.log(`        ${finding.what}`)
  return true
}
