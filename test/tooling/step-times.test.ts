import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { childSeconds } from '../../tools/test/processor-time.mjs'
import { formatGroups } from '../../tools/test/step-times.mjs'
import { requireLinux } from '../support/requirements.js'

test('processor time is summed by group, and small groups count as other', () => {
  const files: [string, number][] = [
    ['/test/repo/test/unit/lease/a.test.ts', 6],
    ['/test/repo/test/stores/sql/postgres/b.test.ts', 4],
    ['/test/repo/.cache/test/stores/sql/postgres/c.full.test.ts', 30],
    ['/test/repo/test/stores/redis/scripts/d.test.ts', 20],
    ['/test/repo/test/e2e/cli/e.test.ts', 1],
  ]
  expect(formatGroups(files, 70).map((line) => line.trim())).toEqual([
    '34 s  stores/sql/postgres',
    '20 s  stores/redis',
    '6 s  unit',
    '10 s  other, with vitest itself',
  ])
})

test('the processor time of a child process counts once it has exited', () => {
  requireLinux()
  const before = childSeconds()
  execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 200_000);'])
  expect(childSeconds() - before).toBeGreaterThan(0.15)
})
