/** The figures of a run object by object, as a file for whoever looks into one of them: too many for the docs. */
import { titleOf } from './acks.js'
import { handOverTimes } from './hand-overs.js'
import { crossed, faultOf, signals, totals, type Measures } from './measures.js'
import { overlapsOf } from './overlaps.js'
import { figure, ms, table, type Ran } from './report-page.js'

const COLUMNS = `- **sections**: how often it was held, beginning in the time from this fault to the next.
- **overlap**: for how long two holders believed in it together (for permits: in more than there are) that nothing in the next two columns explains.
- **by force**: the same after the key was removed under the holder, \`FLUSHALL\` and eviction included: it finds out at its next renewal or its deadline.
- **expected**: the same for one of the reasons that the safety report lists.
- **late writes**: sent while the lease was held, answered later.
- **lost updates**: written by one holder and covered by another that had not seen them.
- **signal**: the latest loss signal, before (−) or after (+) the earliest moment at which somebody else could be granted. Above 0 only where the process could not run, but for up to 8 ms: a shorter standstill is not seen.
- **idle**: the longest time in which nobody had it after the fault was over (the time to the next grant).
- **left-overs**: holds, and places in queues, that stayed on the server too long after their calls had ended.

An explained overlap counts under the fault that caused it. The last five rows of a table have no lease that could be lost or written under, and all workers share the objects of the last two: **sections** are rounds there, **overlap** is the time for which a latch was open too early or too many permits were out, **idle** the longest time from the last count-down or the release until the one who waited went on (with what was broken meanwhile), and **left-overs** are latches that did not open and permits that did not come back.`

/** The page, in Markdown. */
export function figuresOf(ran: readonly Ran[]): string {
  const sections = ran.flatMap((one) => [
    `## ${titleOf(one)}`,
    '',
    ...overlapList(one),
    ...tables(crossed(one.story)),
  ])
  return `${['# Figures of a safety run', '', amounts(ran), '', COLUMNS, '', ...sections].join('\n').trimEnd()}\n`
}

/** What was done where, a line a deployment. */
function amounts(ran: readonly Ran[]): string {
  const heads = [
    ...['deployment', 'sections', 'nested', 'faults', 'not granted', 'writes', 'late', 'refused by a fence'],
    ...['from a release to who waited, ms: p50, p99, most', 'loss signals, ms: p50, p99, most'],
  ]
  return table(heads, ran.map(amountOf))
}

function amountOf(ran: Ran): readonly string[] {
  const { sections, nested, faults, refusals, writes } = totals(ran.story)
  const refused = [...refusals.values()].reduce((sum, count) => sum + count, 0)
  const counts = [sections, nested, faults, refused, writes.inTime, writes.late, writes.refused]
  return [
    titleOf(ran),
    ...counts.map((count) => count.toLocaleString('en')),
    ...[handOverTimes(ran.story), signals(ran.story)].map((times) =>
      times === undefined ? '' : [times.p50, times.p99, times.max].map(figure).join(', '),
    ),
  ]
}

/** Every overlap, with what is needed to find it in the history. */
function overlapList({ story }: Ran): string[] {
  const lines = overlapsOf(story).map((overlap) => {
    const { key, from, to, calls, cause } = overlap
    const holders = calls.length === 0 ? '' : ` (${calls.join(', ')})`
    const why = cause === undefined ? '**unexplained**' : `${cause.why} at ${cause.lostAt.toFixed(0)}`
    return `- At ${from.toFixed(0)}, ${ms(to - from)} on ${key}${holders}: ${why}; ${faultOf(story, overlap)}`
  })
  return lines.length === 0 ? [] : ['### Overlaps', '', ...lines, '']
}

function tables(rows: readonly Measures[]): string[] {
  return [...new Set(rows.map(({ fault }) => fault))].flatMap((fault) => {
    const own = rows.filter((row) => row.fault === fault)
    return [
      `### ${fault} (${String(own[0]?.times ?? 0)} times)`,
      '',
      '| object | sections | overlap | by force | expected | late writes | lost updates | losses | signal | idle | left-overs |',
      '| --- | --: | --: | --: | --: | --: | --: | --: | --: | --: | --: |',
      ...own.map(
        (row) =>
          `| ${[row.lock, row.sections, ms(row.overlapMs), ms(row.forcedMs), ms(row.expectedMs), row.lateWrites, row.lostUpdates, row.losses, maybe(row.latestSignalMs), maybe(row.idleMs), row.leftOvers].join(' | ')} |`,
      ),
      '',
    ]
  })
}

function maybe(value: number | undefined): string {
  return value === undefined ? '' : ms(value)
}
