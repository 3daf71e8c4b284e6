/** Tests the pages that `npm run bench -- --report` writes. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { Case, Findings } from '../../../bench/support/case.js'
import { aimsSection, figuresSection, updatePage } from '../../../bench/support/pages.js'
import { formatPage } from '../../../bench/support/report.js'
import { updateSummary } from '../../../bench/support/summary.js'

const caseOf = (title: string): Case => ({
  name: title,
  title,
  description: `What ${title} is.`,
  run: () => Promise.reject(new Error('this case is never run')),
})
const findings: Findings = {
  aims: [
    { aim: 'quick', figure: '2', verdict: 'met' },
    { aim: 'ahead', figure: '1', verdict: 'tie' },
    { aim: 'small', figure: '9', verdict: 'missed' },
  ],
  remarks: ['A remark.'],
  tables: [{ title: 'all', columns: ['ms'], rows: [['a lock', '1']] }],
  charts: [{ file: 'picture', title: 'A picture', value: 'ms', points: [] }],
  raw: undefined,
}
const [one, other] = [caseOf('One'), caseOf('Other')]

test('updatePage() replaces only the section of the benchmark that was rerun, and updates the totals', () => {
  const page = updatePage(PAGE, [one, other], (each) =>
    each === one ? aimsSection(one, findings) : undefined,
  )
  expect(page).toBe(`Of 4 aims, 2 are met, 1 tied and 1 missed.

<!-- figures -->

## One

What One is.

A remark.

| aim | found | met |
| --- | --- | --- |
| quick | 2 | yes |
| ahead | 1 | tie |
| small | 9 | **no** |

## Other

Old.

| aim   | found | met |
| ----- | ----- | --- |
| other | 1     | yes |

<!-- end of figures -->

## What is missed
`)
})

test('updatePage() changes nothing without a new result', () => {
  expect(updatePage(PAGE, [one, other], () => undefined)).toBe(PAGE)
})

test('figuresSection() gives the command, date, machine and versions, then the tables and charts', () => {
  const runInfo = {
    command: 'npm run bench',
    date: '2026-01-31',
    versions: 'Node 20',
    machine: '2 cores',
  }
  expect(figuresSection(one, { runInfo, findings })).toBe(`## One

\`npm run bench\` on 2026-01-31, 2 cores: Node 20.

**all**

|  | ms |
| --- | --: |
| a lock | 1 |

![A picture](charts/picture.svg)`)
})

const SUMMARY = new URL('../../../docs/benchmarks.md', import.meta.url)
const summary = readFileSync(SUMMARY, 'utf8')
const figures = readFileSync(new URL('../../../bench/figures.md', import.meta.url), 'utf8')

test('the tables of docs/benchmarks.md are up to date with bench/figures.md', async () => {
  expect(await formatPage(SUMMARY, updateSummary(summary, figures))).toBe(summary)
})

test("updateSummary() lists the three best competing libraries, in bold where they beat Holdfast's Lock on the same client", () => {
  const table = `**one caller**

|  | pairs/s |
| --- | --: |
| Lock (ioredis) | 4,000 |
| Lock (node-redis) | 1,000 |
| SET NX + compare-and-delete (ioredis) | 9,000 |
| redlock 4 (ioredis) | 500 |
| redlock 5 (ioredis) | 4,500 |
| redlock 5 (ioredis, pipelining) | 5,000 |
| redis-semaphore (ioredis) | 2,500 |
| redlock-universal (node-redis, lean) | 2,000 |`
  expect(updateSummary(summary, figures.replace('**one caller**', table))).toContain(`
| Holdfast Lock (ioredis) | 4,000 | 0.25 |
| Holdfast Lock (node-redis) | 1,000 | 1.00 |
| redlock 5 (ioredis, pipelining) | **5,000** | **0.20** |
| redis-semaphore (ioredis) | 2,500 | 0.40 |
| redlock-universal (node-redis, lean) | **2,000** | **0.50** |

`)
})

test('updateSummary() throws if a column that it needs is missing from bench/figures.md', () => {
  expect(() => updateSummary(summary, figures.replaceAll('pairs/s', 'rate'))).toThrow(
    'has no column "pairs/s"',
  )
})

const PAGE = `Of 2 aims, 1 are met, 0 tied and 1 missed.

<!-- figures -->

## One

Old.

| aim | found | met    |
| --- | ----- | ------ |
| one | 1     | **no** |

## Other

Old.

| aim   | found | met |
| ----- | ----- | --- |
| other | 1     | yes |

<!-- end of figures -->

## What is missed
`
