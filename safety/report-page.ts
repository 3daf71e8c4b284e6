/** Renders the Markdown report of a run, which is kept in `safety/report.md`. */
import { titleOf, type Setting } from './acks.js'
import { inapplicable } from './checker.js'
import { expectations } from './expected.js'
import { CHECKS, type Check, type Finding } from './findings.js'
import { crossed, faultOf, totals } from './measures.js'
import { overlapsOf, totalMs, type Overlap } from './overlaps.js'
import { EXPECTED } from './reasons.js'
import { LONGEST_TTL_MS } from './plan.js'
import type { ShapeName } from './shape.js'
import type { Story } from './story.js'

/** The inputs of the report other than the deployments' results. */
export interface Facts {
  readonly command: string
  /** The date of the run, such as `2026-01-31`. */
  readonly date: string
  /** The rendered results of the known-limit demonstrations. */
  readonly shown: string
  readonly mutants: readonly {
    readonly name: string
    readonly what: string
    readonly shape?: ShapeName | undefined
    readonly caught: boolean
  }[]
  /** The deployments that crashed, were cut short or had not finished when the page was written. */
  readonly unfinished?: readonly Unfinished[] | undefined
  /** The previous contents of the report file. */
  readonly before?: string | undefined
}

/** A deployment without a complete run. */
export interface Unfinished extends Setting {
  /** A short description of why it did not finish. */
  readonly reason: string
}

/** The history and findings of one deployment. */
export interface Ran extends Setting {
  readonly what: string
  readonly server: string
  readonly story: Story
  readonly findings: readonly Finding[]
}

const INTRODUCTION = `Worker processes compete for every kind of lock while faults are injected.
[The README](README.md) explains the method and how to get detailed figures.`

const MATRIX = `Each cell shows the longest time, in milliseconds, that an object stayed unheld after the fault ended, including
time under later faults. No TTL in the run exceeds ${String(LONGEST_TTL_MS / 1_000)} s. An empty cell means that the fault was not injected there.

"two" gives the total time of the overlaps that the fault caused, and [their cause](#causes-of-overlaps).
Unexplained overlaps are bold, and count under the last fault before them.
A column combines all \`acks\` settings, or all databases.`

const OVERLAP = `An overlap is a span with two holders, too many permits or a
latch that opened early. It is explained if an injected fault had removed that key or lost a write to it, within
[the documented limits](../docs/guarantees.md#what-happens-when-something-goes-wrong). Explained overlaps fail no
check, so the table can have two-holder cells (marked "two") even if every check passes.`

/** Returns the report as Markdown. */
export function pageOf(ran: readonly Ran[], facts: Facts): string {
  const servers = [...new Set(ran.map(({ server }) => server))]
  const blocks = [
    '# Safety report',
    INTRODUCTION,
    `\`${facts.command}\` wrote this page on ${facts.date}, with ${new Intl.ListFormat('en-GB').format([...servers, `Node ${process.versions.node}`])}.`,
    `**Overlaps: ${overlapCounts(ran.flatMap(({ story }) => overlapsOf(story)))}.** ${OVERLAP}`,
    unfinished(facts),
    checks(ran, facts),
    '## Results by fault',
    deployments(ran),
    MATRIX,
    matrix(ran),
    '## Causes of overlaps',
    expected(ran),
    mutantsSection(facts),
    AFTER_MUTANTS,
    facts.shown,
  ]
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`
}

const MUTANTS = '## Mutants'
const AFTER_MUTANTS = '## Known limits'

/** Renders the mutant results. A run without mutants keeps this section from the previous report. */
function mutantsSection({ mutants, command, date, before = '' }: Facts): string {
  const [, kept = ''] = before.split(`${MUTANTS}\n`)
  const [old = ''] = kept.split(AFTER_MUTANTS)
  if (mutants.length === 0 && old !== '') return `${MUTANTS}\n${old.trimEnd()}`
  if (mutants.length === 0) return `${MUTANTS}\n\nNo mutants were run.`
  const missed = mutants.filter(({ caught }) => !caught)
  const found = `${String(mutants.length - missed.length)} of ${String(mutants.length)}`
  return [
    MUTANTS,
    `\`${command}\` detected ${found} [deliberately broken locks](mutants/mutants.ts) on ${date}.`,
    ...missed.map(({ name, what, shape = 'single' }) => `**Not detected** on ${shape}: ${name} (${what}).`),
  ].join('\n\n')
}

const DATABASES: readonly ShapeName[] = ['postgres', 'mariadb', 'mysql']

/**
 * Groups the results by table column. The SQL databases share an engine and their faults, so they share a
 * column.
 */
function byDeployment(ran: readonly Ran[]): ReadonlyMap<string, readonly Ran[]> {
  const nameOf = ({ shape }: Ran): string => (DATABASES.includes(shape) ? 'databases' : shape)
  return new Map(ran.map(nameOf).map((name) => [name, ran.filter((one) => nameOf(one) === name)]))
}

function deployments(ran: readonly Ran[]): string {
  const lines = [...byDeployment(ran)].map(([name, settings]) => {
    const counts = settings.map(({ story }) => totals(story))
    const holds = counts.reduce((sum, { sections, nested }) => sum + sections + nested, 0)
    return `- **${name}** (${holds.toLocaleString('en')} holds): ${settings[0]?.what ?? ''}${notChecked(settings)}`
  })
  return lines.join('\n')
}

function notChecked([first]: readonly Ran[]): string {
  const empty = first === undefined ? [] : inapplicable(first.story.terms)
  return empty.length === 0
    ? ''
    : `. Checks that do not apply: ${empty.map((name) => `\`${name}\``).join(', ')}`
}

/** Renders the table of faults by topology. Each cell shows the worst idle time among the column's deployments. */
function matrix(ran: readonly Ran[]): string {
  if (ran.length === 0) return ''
  const shapes = byDeployment(ran)
  const columns = [...shapes.values()].map(cellsOf)
  const faults = [...new Set(columns.flatMap((cells) => [...cells.keys()]))].sort()
  const rows = faults.map((fault) => [fault, ...columns.map((cells) => cells.get(fault) ?? '')])
  return table(['fault', ...shapes.keys()], rows)
}

/** The cells of one column, by fault. */
function cellsOf(settings: readonly Ran[]): ReadonlyMap<string, string> {
  const rows = settings.flatMap(({ story }) => crossed(story))
  const overlaps = settings.flatMap(({ story }) =>
    overlapsOf(story).map((overlap) => ({ ...overlap, fault: faultOf(story, overlap) })),
  )
  const cellOf = (fault: string): string => {
    const idle = rows.filter((row) => row.fault === fault).flatMap(({ idleMs }) => idleMs ?? [])
    const longest = idle.length === 0 ? [] : [figure(Math.max(...idle))]
    return [...longest, ...byCause(overlaps.filter((overlap) => overlap.fault === fault))].join('; ')
  }
  const faults = new Set([...rows, ...overlaps].map(({ fault }) => fault))
  return new Map([...faults].map((fault) => [fault, cellOf(fault)]))
}

function byCause(overlaps: readonly Overlap[]): string[] {
  return [...new Set(overlaps.map(({ cause }) => cause?.why))].map((why) => {
    const two = `two ${figure(totalMs(overlaps.filter(({ cause }) => cause?.why === why)))}`
    return why === undefined ? `**${two} (unexplained)**` : `${two} (${why})`
  })
}

/** Lists each cause that occurred, with the overlaps that it explains in each deployment. */
function expected(ran: readonly Ran[]): string {
  const met = ran.flatMap((one) =>
    expectations(one.story).map((expectation) => ({ title: titleOf(one), ...expectation })),
  )
  if (met.length === 0) return 'None were seen.'
  return [...new Set(met.map(({ why }) => why))]
    .map((why) => {
      const { what, why: reason, closedBy } = EXPECTED[why]
      const where = met
        .filter((one) => one.why === why && one.overlaps > 0)
        .map(({ title, overlaps, ms: length }) => `${title}: ${counted(overlaps, 'overlap')}, ${ms(length)}`)
      return `- **${why}**: ${what}; ${reason}. Remedy: ${closedBy}. (${where.join('; ') || 'No overlap'})`
    })
    .join('\n')
}

/** How many overlaps were unexplained and how many explained, each with their total time. */
export function overlapCounts(overlaps: readonly Overlap[]): string {
  const count = (some: readonly Overlap[], word: string): string =>
    `${String(some.length)} ${word}${some.length === 0 ? '' : ` (${ms(totalMs(some))} in all)`}`
  const unexplained = overlaps.filter(({ cause }) => cause === undefined)
  const explained = overlaps.filter(({ cause }) => cause !== undefined)
  return `${count(unexplained, 'unexplained')}, ${count(explained, 'explained')}`
}

function unfinished({ unfinished: settings = [] }: Facts): string {
  if (settings.length === 0) return 'Every deployment finished.'
  const lines = settings.map((setting) => `- ${titleOf(setting)}: ${setting.reason}`)
  return `**These deployments did not finish:**\n\n${lines.join('\n')}`
}

/** Summarises the checks, naming only those that failed. */
function checks(ran: readonly Ran[], { unfinished: others = [] }: Facts): string {
  if (ran.length === 0) return ''
  const all = Object.keys(CHECKS) as Check[]
  const failed = all.flatMap((check) => {
    const where = ran.flatMap((one) => {
      const count = one.findings.filter((finding) => finding.check === check).length
      return count === 0 ? [] : `${titleOf(one)}: ${counted(count, 'time')}`
    })
    return where.length === 0 ? [] : `- ${CHECKS[check]} (${where.join('; ')})`
  })
  const link = `[${String(all.length)} checks](checks/findings.ts)`
  const where = others.length === 0 ? 'on every deployment' : 'as far as the run got'
  if (failed.length === 0) return `Of ${link}, all that apply passed ${where}.`
  return `**Of ${link}, these failed:**\n\n${failed.join('\n')}`
}

function counted(count: number, noun: string): string {
  return `${String(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** Renders a Markdown table whose first column is left-aligned and whose other columns are right-aligned. */
export function table(heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const rule = heads.map((_, column) => (column === 0 ? '---' : '--:'))
  return [heads, rule, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

/** Formats milliseconds with the unit, using one decimal below 100 ms. */
export function ms(value: number): string {
  return `${figure(value)} ms`
}

/** Milliseconds, rounded for display, without the unit. */
export function figure(value: number): string {
  return value.toFixed(value === 0 || Math.abs(value) >= 100 ? 0 : 1)
}
