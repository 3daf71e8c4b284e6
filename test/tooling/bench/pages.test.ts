/** Tests how benchmark results are collected and become docs/design/benchmarks.md. */
import { expect, test } from 'vitest'
import { CASES } from '../../../bench/cases/index.ts'
import {
  LOCK,
  LOCK_ON_NODE_REDIS,
  REDLOCK,
  SIMPLE_REDIS_MUTEX,
  type Contender,
} from '../../../bench/contenders/index.mjs'
import { formatTable, generatePage } from '../../../bench/page/page.ts'
import { loadResults, replaceResult, type Result } from '../../../bench/page/results.ts'
import { interleave, type Case } from '../../../bench/support/case.ts'
import { median } from '../../../bench/support/statistics.ts'
import { joinTables, tabulate } from '../../../bench/support/table.ts'
import { readPage } from '../../support/manual.ts'

test('docs/design/benchmarks.md is generated from a result for every workload', async () => {
  const titlesOf = (items: readonly { readonly title: string }[]) => items.map(({ title }) => title)
  for (const benchCase of CASES)
    expect(titlesOf(loadResults(benchCase))).toEqual(titlesOf(benchCase.workloads))
  expect(readPage('docs/design/benchmarks.md').text).toBe(await generatePage())
})

test('the page names the version beside each date', async () => {
  const page = await generatePage()
  const dates = page.match(/\d{4}-\d\d-\d\d/g) ?? []
  expect(page.match(/\d{4}-\d\d-\d\d\s\(Holdfast\s\d+\.\d+\.\d+\)/g)).toHaveLength(dates.length)
})

test('a new result replaces only that of its own workload', () => {
  const measure = () => Promise.reject(new Error('this case is never run'))
  const benchCase: Case = {
    name: '',
    title: '',
    description: '',
    workloads: ['a', 'b'].map((title) => ({ title, measure })),
  }
  const result = (title: string, date: string): Result => ({
    title,
    date,
    version: '',
    setup: '',
    columns: [],
    rows: [],
  })
  const published = [result('a', 'old'), result('b', 'old'), result('renamed', 'old')]
  expect(replaceResult(benchCase, published, result('b', 'new'))).toEqual([
    result('a', 'old'),
    result('b', 'new'),
  ])
})

test('a table lists Holdfast first, and marks the figures that beat it on the same client', () => {
  const column = (
    name: string,
    better: 'higher' | 'lower',
    values: readonly (readonly [Contender, number])[],
  ) =>
    tabulate(
      values.map(([contender, value]) => ({ contender, rounds: [value] })),
      [{ name, decimals: 0, better, of: median }],
    )
  const table = joinTables([
    column('rate', 'higher', [
      [REDLOCK, 3_000],
      [LOCK, 4_000],
      [LOCK_ON_NODE_REDIS, 1_000],
      [SIMPLE_REDIS_MUTEX, 2_000],
    ]),
    column('ms', 'lower', [
      [LOCK, 2],
      [REDLOCK, 1],
    ]),
  ])
  expect(formatTable('title', table)).toBe(`| title | rate | ms |
| --- | --: | --: |
| Holdfast lock (ioredis) | 4,000 | 2 |
| Holdfast lock (own node-redis) | 1,000 | – |
| redlock 5 (ioredis) | 3,000 | **1** |
| simple-redis-mutex (node-redis) | **2,000** | – |`)
})

test('interleave() varies the order in which the benchmarked libraries run', async () => {
  const names = ['a', 'b', 'c', 'd', 'e']
  const order: string[] = []
  const contenders = names.map((name) => ({ ...LOCK, name }))
  const bench = { rounds: 5, isSelected: () => true, showProgress: () => undefined }
  await interleave(contenders, bench, async ({ name }) => order.push(name))
  for (const name of names) {
    const before = order.flatMap((one, i) => (one === name ? [order[i - 1]] : []))
    expect(before).toHaveLength(5)
    for (const other of names) expect(before.filter((one) => one === other).length).toBeLessThan(4)
  }
})
