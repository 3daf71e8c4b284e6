/** `.ci/run` in a small project whose three steps report given results. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'

const reports = (...lines: string[]) => `printf '${lines.join('\\n')}\\n' > "$HOLDFAST_SUMMARY"`

function runCi(scripts: Record<string, string>) {
  const root = mkdtempSync(join(tmpdir(), 'holdfast-ci-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  cpSync('.ci', join(root, '.ci'), { recursive: true })
  writeFileSync(join(root, 'package.json'), JSON.stringify({ scripts }))
  writeFileSync(join(root, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }))
  const env = { PATH: process.env['PATH'], HOME: root, npm_config_offline: 'true' }
  const { status, stdout } = spawnSync('bash', [join(root, '.ci/run')], { env, encoding: 'utf8' })
  return { status, lines: stdout.trimEnd().split('\n') }
}

test('sums up the three steps, and counts unsteady tests apart', () => {
  const { status, lines } = runCi({
    test: reports('1 unsteady', '100 passed, 0 failed, 1 skipped'),
    check: reports('10 passed, 0 failed'),
    'test:full': reports('2 unsteady', '1000 passed, 0 failed, 2 skipped'),
  })
  expect(lines.slice(-2)).toEqual(['3 unsteady', '1110 passed, 0 failed, 3 skipped'])
  expect(status).toBe(0)
})

test('counts a failed check, a bad exit code, and a step that dies after a nested run printed a sum', () => {
  const { status, lines } = runCi({
    test: `${reports('100 passed, 0 failed')}; exit 3`,
    check: `${reports('9 passed, 1 failed')}; exit 1`,
    'test:full': 'echo 23 passed, 0 failed',
  })
  expect(lines).toContain('FAILED: npm cit exited with code 3')
  expect(lines).toContain('FAILED: npm run test:full ended without a summary')
  expect(lines.at(-1)).toBe('109 passed, 3 failed, 0 skipped')
  expect(status).toBe(1)
})
