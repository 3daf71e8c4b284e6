/** Runs a newcomer's first commands in a copy of the repository, to see what they install. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, test } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.ts'

function copyRepository(): TempFolder {
  const copy = new TempFolder('holdfast-clone-')
  const files = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    encoding: 'utf8',
  })
  for (const file of files.split('\0').filter(existsSync)) cpSync(file, join(copy.path, file))
  return copy
}

function run(copy: TempFolder, args: readonly string[], env: NodeJS.ProcessEnv) {
  return spawnSync(process.execPath, ['tools/run.mjs', ...args], { cwd: copy.path, env, encoding: 'utf8' })
}

describe('in a fresh clone', { timeout: 300_000 }, () => {
  test('the demo installs only its own packages, says so, and does so once', () => {
    using copy = copyRepository()
    const demo = ['demo', '--work-ms', '1', '--increments', '1']
    const env = { ...process.env, REDIS_URL: '' }
    const { status, stderr } = run(copy, demo, env)
    expect(status, stderr).toBe(0)
    expect(stderr).toMatch(/installing .*ioredis.*\s+added \d+ packages/)
    expect(existsSync(join(copy.path, 'node_modules/vitest'))).toBe(false)

    const onSqlite = run(copy, [...demo, '--sqlite'], env)
    expect(onSqlite.status, onSqlite.stderr).toBe(0)
    expect(onSqlite.stderr).not.toContain('installing')
    expect(run(copy, ['test'], { PATH: copy.path }).stderr).toContain(
      'installing the packages of package-lock.json',
    )
  })

  test('unit tests run without the extras, and other tests fail if those cannot be installed', () => {
    using copy = copyRepository()
    for (const folder of ['node_modules', 'cli/node_modules'])
      symlinkSync(resolve(folder), join(copy.path, folder))
    writeFileSync(join(copy.path, 'tools/extras/package.json'), '{ "devDependencies": { "jest": "0.0.0" } }')
    // Without npm on the PATH, nothing can change the shared node_modules.
    const env = { PATH: copy.path, HOLDFAST_MISSING: 'redis-server' }

    const unit = run(copy, ['test', 'unit/errors-names'], env)
    expect(unit.stderr).not.toContain('installing')
    expect(unit.stdout).toMatch(/selected tests: \d+ min \d+ s\n[1-9]\d* passed, 0 failed\n$/)

    const mixed = run(copy, ['test', 'unit/errors-names', 'tooling/test-tally'], env)
    expect(mixed.stderr).toContain('could not install the packages of tools/extras')
    expect(mixed.status).toBe(1)
  })
})
