/** Runs the demo and the tests on a simulated machine that has no Redis and cannot download it. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { describe, expect, test } from 'vitest'
import { expectCounts, expectTurns, SHORT } from '../e2e/demo/assertions.ts'
import { workerPids } from '../e2e/demo/run-demo.ts'

function run(args: readonly string[], more: NodeJS.ProcessEnv = {}) {
  const env = { PATH: process.env['PATH'], HOLDFAST_MISSING: 'redis-server', ...more }
  return spawnSync(process.execPath, ['tools/run.mjs', ...args], { env, encoding: 'utf8' })
}

describe('without Redis', { timeout: 120_000 }, () => {
  const tests = ['test', '--project', 'holdfast', 'test/tooling/test-tally', 'test/e2e/demo/demo.test']

  test('the demo runs separate processes on a SQLite file, says so, and removes the file', () => {
    const { status, stdout, stderr } = run(['demo', ...SHORT])
    expect(stderr).toMatch(/apt install redis-server.*\n.*running the demo on a SQLite file/)
    const [, path = ''] = /^Holdfast on sqlite:(.*), with no server/.exec(stdout) ?? []
    expect(path).toMatch(/locks\.db$/)
    expect(existsSync(dirname(path))).toBe(false)
    expect(new Set(workerPids(stdout)).size).toBe(2)
    expectTurns(stdout)
    expectCounts(stdout, 400)
    expect(status).toBe(0)
  })

  test('the demo fails instead of falling back if HOLDFAST_REDIS_SERVER is invalid', () => {
    const { status, stdout } = run(['demo'], { HOLDFAST_MISSING: '', HOLDFAST_REDIS_SERVER: '/nowhere' })
    expect({ status, stdout }).toEqual({ status: 1, stdout: '' })
  })

  test('the tests that need no server still run, and the summary lists the skipped suites and explains how to install Redis', () => {
    const { status, stdout } = run(tests)
    expect(stdout).toMatch(/left out: tests that need redis-server: .* under test\/e2e\n.*apt install/)
    expect(stdout).toMatch(/\n[1-9]\d* passed, 0 failed, [1-9]\d* skipped\n$/)
    expect(status).toBe(0)
  })

  test('the test run fails in CI mode', () => {
    const { status, stdout } = run(tests, { HOLDFAST_CI: '1' })
    expect(stdout).toContain('FAILED: tests that need redis-server could not run')
    expect(status).toBe(1)
  })
})
