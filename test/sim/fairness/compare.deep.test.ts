import { expect, test } from 'vitest'
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import { compareWithRelease } from './compare.ts'
import { compareRow } from './figures.ts'

async function report(...filters: string[]): Promise<string[]> {
  await using servers = new Servers()
  const comparison = { release: LATEST_RELEASE, store: 'redis', seed: 1, filters } as const
  const lines: string[] = []
  for await (const line of compareWithRelease(servers, comparison)) lines.push(line)
  return lines
}

test.each([
  ['grants', 30, 27, 11],
  ['served, %', 100, 95, 37],
  ['timeouts, %', 0.5, 1, 4],
  ['p99 wait, ms', 140, 200, 800],
  ['longest wait, ms', 20, 60, 5_000],
  ['commands a grant', 10, 11, 13],
  ['violations', 1, 1, 2],
])('marks "%s" only if it is clearly worse', (name, usual, similar, worse) => {
  const compare = (before: number, now: number) => compareRow('all', { [name]: before }, { [name]: now })
  expect(compare(usual, worse).text).toContain(`${usual} → ${worse} WORSE`)
  expect(compare(usual, worse).worseCount).toBe(1)
  expect(compare(usual, similar).worseCount).toBe(0)
  expect(compare(worse, usual).worseCount).toBe(0)
})

test('reports the callers and commands of the selected workload', { timeout: REAL_TIMEOUT_MS }, async () => {
  expect((await report('lock, idle standbys')).slice(1, -1)).toEqual([
    'lock, idle standbys behind a long holder',
    expect.stringMatching(/^ +standbys +0 → 0 /),
    expect.stringMatching(/^ +all +\d{2,3} → \d{2,3} /),
  ])
})

test('lists the workloads if a text selects none', async () => {
  await expect(report('crowd', 'crwod')).rejects.toThrow(/'crwod'.*lock, a crowd/s)
})
