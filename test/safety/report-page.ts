/** The result of a full run as a page for users. */
import { titleOf, type Setting } from './acks.js'
import { expectations, type Expectation } from './expected.js'
import { CHECKS, type Check, type Finding } from './findings.js'
import { crossed, totals, type Measures } from './measures.js'
import { EXPECTED } from './reasons.js'
import { LONGEST_TTL_MS } from './plan.js'
import type { ShapeName } from './shape.js'
import type { Story } from './story.js'

/** What the page says about the whole run. */
export interface Facts {
  readonly command: string
  /** The day, as `2026-01-31`. */
  readonly date: string
  /** The list of what cannot be promised. */
  readonly shown: string
  readonly mutants: readonly {
    readonly name: string
    readonly what: string
    readonly shape?: ShapeName | undefined
    readonly caught: boolean
  }[]
  /** The page as it was. */
  readonly before?: string | undefined
}

/** What came of one shape with one setting. */
export interface Ran extends Setting {
  readonly what: string
  readonly server: string
  readonly story: Story
  readonly findings: readonly Finding[]
}

const INTRODUCTION = `Worker processes take turns on every object while faults are injected.
[The safety run](../test/safety/README.md) explains the method and how to get detailed figures.`

const MATRIX = `Each cell shows the longest time, in milliseconds, that an object stayed unheld after the fault ended, including
time under later faults. No TTL in the run exceeds ${String(LONGEST_TTL_MS / 1_000)} s. An empty cell means that the fault was not injected there.

"two" gives the total time with two holders, too many permits or a latch that opened early, in bold if unexplained.
It counts under the latest fault, even if an earlier one caused it. An overlap is explained if the
key was removed (\`FLUSHALL\`, eviction, data loss, force) or [a failover lost a write](#writes-lost-as-expected).
That list counts overlaps of leases only, not latches or bare permits.
A column combines all \`acks\` settings, or all databases.`

/** The page, in Markdown. */
export function pageOf(ran: readonly Ran[], facts: Facts): string {
  const servers = [...new Set(ran.map(({ server }) => server))]
  const blocks = [
    '# Safety report',
    INTRODUCTION,
    `\`${facts.command}\` wrote this page on ${facts.date}, with ${servers.join(', ')} and Node ${process.versions.node}.`,
    checks(ran),
    '## Fault by fault',
    deployments(ran),
    MATRIX,
    matrix(ran),
    '## Writes lost as expected',
    expected(ran),
    mutantsSection(facts),
    AFTER_MUTANTS,
    facts.shown,
  ]
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`
}

const MUTANTS = '## Locks that are broken on purpose'
const AFTER_MUTANTS = '## What cannot be promised'

/** A run that tries none leaves what the page says of the last one that did. */
function mutantsSection({ mutants, command, date, before = '' }: Facts): string {
  const [, kept = ''] = before.split(`${MUTANTS}\n`)
  const [old = ''] = kept.split(AFTER_MUTANTS)
  if (mutants.length === 0 && old !== '') return `${MUTANTS}\n${old.trimEnd()}`
  if (mutants.length === 0) return `${MUTANTS}\n\nNone were tried.`
  const missed = mutants.filter(({ caught }) => !caught)
  const found = `${String(mutants.length - missed.length)} of ${String(mutants.length)}`
  return [
    MUTANTS,
    `\`${command}\` found ${found} [deliberately broken locks](../test/safety/mutants.ts) on ${date}.`,
    ...missed.map(({ name, what, shape = 'single' }) => `**Not found** on ${shape}: ${name} (${what}).`),
  ].join('\n\n')
}

const DATABASES: readonly ShapeName[] = ['postgres', 'mariadb', 'mysql']

/** The runs of each deployment. The databases share an engine and their faults, so they share a column. */
function byDeployment(ran: readonly Ran[]): ReadonlyMap<string, readonly Ran[]> {
  const nameOf = ({ shape }: Ran): string => (DATABASES.includes(shape) ? 'databases' : shape)
  return new Map(ran.map(nameOf).map((name) => [name, ran.filter((one) => nameOf(one) === name)]))
}

function deployments(ran: readonly Ran[]): string {
  const lines = [...byDeployment(ran)].map(([name, settings]) => {
    const counts = settings.map(({ story }) => totals(story))
    const holds = counts.reduce((sum, { sections, nested }) => sum + sections + nested, 0)
    return `- **${name}** (${holds.toLocaleString('en')} holds): ${settings[0]?.what ?? ''}`
  })
  return lines.join('\n')
}

/** What became of the objects after each fault, a column a deployment: the worst of its settings. */
function matrix(ran: readonly Ran[]): string {
  if (ran.length === 0) return ''
  const shapes = byDeployment(ran)
  const columns = [...shapes.values()].map((settings) => settings.flatMap(({ story }) => crossed(story)))
  const faults = [...new Set(columns.flatMap((rows) => rows.map(({ fault }) => fault)))].sort()
  const rows = faults.map((fault) => [
    fault,
    ...columns.map((rows) => worst(rows.filter((row) => row.fault === fault))),
  ])
  return table(['fault', ...shapes.keys()], rows)
}

function worst(rows: readonly Measures[]): string {
  const sum = (of: (row: Measures) => number): number => rows.reduce((all, row) => all + of(row), 0)
  const idle = rows.flatMap(({ idleMs }) => idleMs ?? [])
  const explained = sum(({ forcedMs, expectedMs }) => forcedMs + expectedMs)
  const unexplained = sum(({ overlapMs }) => overlapMs)
  return [
    ...(idle.length === 0 ? [] : [figure(Math.max(...idle))]),
    ...(explained === 0 ? [] : [`two ${figure(explained)}`]),
    ...(unexplained === 0 ? [] : [`**two ${figure(unexplained)}**`]),
  ].join('; ')
}

/** Reason by reason, with where it was met. */
function expected(ran: readonly Ran[]): string {
  const met = ran.flatMap((one) =>
    expectations(one.story).map((expectation) => ({ title: titleOf(one), ...expectation })),
  )
  if (met.length === 0) return 'None were seen.'
  return [...new Set(met.map(({ why }) => why))]
    .map((why) => {
      const { what, why: reason, closedBy } = EXPECTED[why]
      return `- **${what}**: ${reason}. Closed by ${closedBy}. (${metWhere(met.filter((one) => one.why === why))})`
    })
    .join('\n')
}

/** Where nothing came of it one sum is enough. */
function metWhere(met: readonly (Expectation & { readonly title: string })[]): string {
  const harmful = met
    .filter(({ overlaps }) => overlaps > 0)
    .map(
      ({ title, times, overlaps, ms: length }) =>
        `${title}: ${counted(times, 'time')}, ${counted(overlaps, 'overlap')}, ${ms(length)} in all`,
    )
  const harmless = met.reduce((sum, { overlaps, times }) => sum + (overlaps > 0 ? 0 : times), 0)
  return [...harmful, ...(harmless === 0 ? [] : [`${counted(harmless, 'time')} without an overlap`])].join(
    '; ',
  )
}

/** Names only the checks that failed. */
function checks(ran: readonly Ran[]): string {
  const all = Object.keys(CHECKS) as Check[]
  const failed = all.flatMap((check) => {
    const where = ran.flatMap((one) => {
      const count = one.findings.filter((finding) => finding.check === check).length
      return count === 0 ? [] : `${titleOf(one)}: ${counted(count, 'time')}`
    })
    return where.length === 0 ? [] : `- ${CHECKS[check]} (${where.join('; ')})`
  })
  const link = `[${String(all.length)} checks](../test/safety/findings.ts)`
  if (failed.length === 0) return `**All ${link} passed on every deployment.**`
  return `**Of ${link}, these failed:**\n\n${failed.join('\n')}`
}

function counted(count: number, noun: string): string {
  return `${String(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** The first column is words, the others figures. */
export function table(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const rule = heads.map((_, column) => (column === 0 ? '---' : '--:'))
  return [heads, rule, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

/** A time as it is shown: the longer, the rounder. */
export function ms(value: number): string {
  return `${figure(value)} ms`
}

/** Milliseconds, rounded for display, without the unit. */
export function figure(value: number): string {
  return value.toFixed(value === 0 || Math.abs(value) >= 100 ? 0 : 1)
}
