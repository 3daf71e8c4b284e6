/** Runs `.ci/run` in a small project whose three steps report preset results. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'

const reports = (line: string) => `echo '${line}' > "$HOLDFAST_SUMMARY"`

/** An npm script that runs `then` if its first argument is `flag`, and `otherwise` if not. */
const branchOn = (flag: string, then: string, otherwise: string) =>
  `run() { if [ "$1" = ${flag} ]; then ${then}; else ${otherwise}; fi; }; run`

function runCi(scripts: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-ci-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  cpSync('.ci', join(root, '.ci'), { recursive: true })
  writeFileSync(join(root, 'package.json'), JSON.stringify({ scripts }))
  writeFileSync(join(root, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }))
  // On a busy machine, a process at the lowest priority might not finish within the test's timeout.
  writeFileSync(join(root, 'chrt'), '#!/bin/sh\nshift 2; exec "$@"\n', { mode: 0o755 })
  const env = { PATH: `${root}:${process.env['PATH'] ?? ''}`, HOME: root, npm_config_offline: 'true' }
  const { status, stdout } = spawnSync('bash', [join(root, '.ci/run')], { env, encoding: 'utf8' })
  return { status, lines: stdout.trimEnd().split('\n') }
}

test('.ci/run sums the results of all steps, and prints the duration of each', () => {
  const { status, lines } = runCi({
    test: reports('100 passed, 0 failed, 1 skipped'),
    check: branchOn('--except', reports('8 passed, 0 failed'), reports('2 passed, 0 failed')),
    'test:full': reports('1000 passed, 0 failed, 2 skipped'),
  })
  expect(lines.at(-1)).toBe('1110 passed, 0 failed, 3 skipped')
  expect(status).toBe(0)
  for (const step of ['npm cit', 'check -- build weight', 'check -- --except build weight', 'test:full'])
    expect(lines).toContainEqual(expect.stringMatching(`${step}: \\d+ min \\d+ s$`))
})

test('.ci/run counts a failed check, a non-zero exit code and a missing summary as failures', () => {
  const { status, lines } = runCi({
    test: reports('100 passed, 0 failed'),
    check: branchOn(
      '--except',
      `${reports('7 passed, 1 failed')}; exit 1`,
      `${reports('2 passed, 0 failed')}; exit 3`,
    ),
    'test:full': 'echo 23 passed, 0 failed',
  })
  expect(lines).toContain('FAILED: npm run check -- build weight exited with code 3')
  expect(lines).toContain('FAILED: npm run test:full ended without a summary')
  expect(lines.at(-1)).toBe('109 passed, 3 failed, 0 skipped')
  expect(status).toBe(1)
})

test('.ci/run stops after a failed npm cit, with its totals', () => {
  const passed = reports('1 passed, 0 failed')
  const { status, lines } = runCi({
    test: `${reports('98 passed, 2 failed')}; exit 1`,
    check: passed,
    'test:full': passed,
  })
  expect(lines.at(-1)).toBe('98 passed, 2 failed, 0 skipped')
  expect(status).toBe(1)
})

test('.ci/run waits for background checks that outlast the tests, and counts their failures', () => {
  const passed = reports('1 passed, 0 failed')
  const { lines } = runCi({
    test: passed,
    check: branchOn('--except', `sleep 3; ${reports('0 passed, 1 failed')}`, passed),
    'test:full': passed,
  })
  expect(lines.at(-1)).toBe('3 passed, 1 failed, 0 skipped')
})
