/** The pages of the bench: a new result replaces the section of its case, and no other one. */
import { expect, test } from 'vitest'
import type { Case, Findings } from '../../../bench/support/case.js'
import { aims, figures, pictures, renewed } from '../../../bench/support/pages.js'

const caseOf = (title: string): Case => ({
  name: title,
  title,
  description: `What ${title} is.`,
  run: () => Promise.reject(new Error('not here')),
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

test('a case that was measured has a new section, another one keeps its own, and all aims are counted', () => {
  const page = renewed(PAGE, [one, other], (each) => (each === one ? aims(one, findings) : undefined))
  expect(page).toBe(`Of 4 aims, 2 are met, 1 tied and 1 missed.

<!-- figures -->

## One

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

test('the manual has the method and the charts of a case; without charts, the method is with the aims', () => {
  expect(pictures(one, findings)).toBe(
    '## One\n\nWhat One is.\n\nA remark.\n\n![A picture](benchmarks/picture.svg)',
  )
  const withoutCharts = { ...findings, charts: [] }
  expect(pictures(one, withoutCharts)).toBeUndefined()
  expect(aims(one, withoutCharts)).toMatch(/^## One\n\nWhat One is\.\n\nA remark\.\n\n\| aim /)
})

test('without a new result nothing changes', () => {
  expect(renewed(PAGE, [one, other], () => undefined)).toBe(PAGE)
})

test('figures stand with the command, the day, the machine and the versions', () => {
  const runInfo = {
    command: 'npm run bench',
    date: '2026-01-31',
    versions: 'Node 20',
    machine: '2 cores',
  }
  expect(figures(one, { runInfo, findings })).toBe(`## One

\`npm run bench\` on 2026-01-31, 2 cores: Node 20.

**all**

|  | ms |
| --- | --: |
| a lock | 1 |`)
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
