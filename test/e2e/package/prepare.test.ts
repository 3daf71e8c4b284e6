/** Checks when the prepare script builds, that it explains a missing compiler, and that it never lets an unbuilt package be packed. */
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { root } from './consumer.ts'
import { run } from './run.ts'

const folder = mkdtempSync(join(tmpdir(), 'holdfast-prepare-'))
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})
cpSync(join(root, 'tools/build/prepare.mjs'), join(folder, 'tools/build/prepare.mjs'))

function prepare(env: NodeJS.ProcessEnv, checkout = folder): SpawnSyncReturns<string> {
  return spawnSync(process.execPath, [join(checkout, 'tools/build/prepare.mjs')], {
    encoding: 'utf8',
    env: { ...process.env, npm_lifecycle_event: 'postprepare', ...env },
  })
}

test.each([
  ['succeeds after an install', {}, 0],
  ['fails before packing', { npm_lifecycle_event: 'prepack' }, 1],
])('the prepare script reports a missing compiler and %s', (_, env, status) => {
  const ended = prepare(env)
  expect(ended.stderr).toMatch(/^holdfast: not built, .*npm ci --include=dev\n$/)
  expect(ended.status).toBe(status)
})

test('npm refuses to pack a checkout that cannot be built', () => {
  cpSync(join(root, 'package.json'), join(folder, 'package.json'))
  const { status, stderr } = run('npm', ['pack', '--dry-run'], folder)
  expect(stderr).toContain('holdfast: not built')
  expect(status).toBe(1)
})

test('the prepare script needs no compiler if dist/ exists', () => {
  mkdirSync(join(folder, 'dist'))
  expect(prepare({ npm_lifecycle_event: 'prepack' })).toMatchObject({ status: 0, stderr: '' })
})

describe('with a compiler, the prepare script', () => {
  const checkout = join(folder, 'checkout')
  cpSync(join(root, 'tools/build/prepare.mjs'), join(checkout, 'tools/build/prepare.mjs'))
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'))
  for (const name of ['build', 'build-lua'])
    writeFileSync(join(checkout, `tools/build/${name}.mjs`), `process.stdout.write('${name}')`)

  test.each([
    ['build-lua', 'ci', 'the checkout', checkout],
    ['build-lua', 'install-ci-test', 'the checkout', checkout],
    ['build', 'pack', 'the checkout', checkout],
    // To install from a git URL, pnpm runs this command and then packs the files itself.
    ['build', 'install', 'the checkout', checkout],
    ['build', 'ci', 'an application', folder],
  ])('runs %s for npm %s in %s', (script, command, _, project) => {
    expect(prepare({ npm_command: command, npm_config_local_prefix: project }, checkout).stdout).toBe(script)
  })
})
