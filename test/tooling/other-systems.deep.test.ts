/** Runs the test runner as if on macOS or Windows, or without a native package. */
import { execFileSync, spawnSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'

function runTests(files: readonly string[], env: NodeJS.ProcessEnv) {
  return spawnSync(
    process.execPath,
    ['tools/test/test.mjs', 'test/tooling/test-tally', ...files, '--maxWorkers=1'],
    {
      env: { PATH: process.env['PATH'], ...env },
      encoding: 'utf8',
    },
  )
}

describe.each([
  ['macOS', { HOLDFAST_PLATFORM: 'darwin' }, 'test/e2e/cli/processes.test', 'Linux'],
  ['Windows', { HOLDFAST_PLATFORM: 'win32' }, 'test/tooling/ts-loader.deep.test', 'a POSIX system'],
  [
    'a system without valkey-glide',
    { HOLDFAST_MISSING: '@valkey/valkey-glide' },
    'redis/clients/errors.test',
    'valkey-glide',
  ],
])('on %s', { timeout: 120_000 }, (_system, env, file, requirement) => {
  test('the run passes, and names what it left out', () => {
    const { status, stdout } = runTests([file], env)
    expect(stdout).toMatch(new RegExp(`left out: tests that need ${requirement}: \\S`))
    expect(status).toBe(0)
  })

  test('the run fails in CI mode', () => {
    const { status, stdout } = runTests([file], { ...env, HOLDFAST_CI: '1' })
    expect(stdout).toContain(`FAILED: tests that need ${requirement} could not run`)
    expect(status).toBe(1)
  })
})

test('on Windows, the files that need a POSIX system are not selected', { timeout: 120_000 }, () => {
  const filters = [
    'tooling/test-tally',
    'tooling/ts-loader',
    'cli/run.test',
    'package/package.test',
    'redis/once.test',
    'sqlite/store.test',
  ]
  const listed = execFileSync(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...filters],
    {
      env: { PATH: process.env['PATH'], HOLDFAST_PLATFORM: 'win32' },
      encoding: 'utf8',
    },
  )
  expect(listed.match(/\S+\.test\.ts/g)?.sort()).toEqual([
    'test/stores/sql/sqlite/store.test.ts',
    'test/tooling/test-tally.test.ts',
  ])
})

test("Git's Windows default of core.autocrlf does not change the line endings", () => {
  const args = ['-c', 'core.autocrlf=true', 'cat-file', '--filters', 'HEAD:README.md']
  expect(execFileSync('git', args, { encoding: 'utf8' })).not.toContain('\r')
})
