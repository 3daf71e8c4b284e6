/** Checks that the prepare script explains a missing compiler and never lets an unbuilt package be packed. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { root } from './consumer.js'

const folder = mkdtempSync(join(tmpdir(), 'holdfast-prepare-'))
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})
cpSync(join(root, 'tools/build/prepare.mjs'), join(folder, 'tools/build/prepare.mjs'))

function prepare(env: NodeJS.ProcessEnv): { readonly status: number | null; readonly stderr: string } {
  return spawnSync(process.execPath, [join(folder, 'tools/build/prepare.mjs')], {
    encoding: 'utf8',
    env: { ...process.env, npm_package_resolved: undefined, ...env },
  })
}

test.each([
  ['succeeds after an install', {}, 0],
  ['fails before packing', { npm_package_resolved: 'a folder' }, 1],
])('the prepare script reports a missing compiler and %s', (_, env, status) => {
  const ended = prepare(env)
  expect(ended.stderr).toMatch(/^holdfast: not built, .*npm ci --include=dev\n$/)
  expect(ended.status).toBe(status)
})

test('the prepare script needs no compiler if dist/ exists', () => {
  mkdirSync(join(folder, 'dist'))
  expect(prepare({ npm_package_resolved: 'a folder' })).toMatchObject({ status: 0, stderr: '' })
})
