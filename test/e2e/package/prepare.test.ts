/** Without a compiler nothing can be built: that is said, and no package without code is made. */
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
  ['after an installation', {}, 0],
  ['before packing', { npm_package_resolved: 'a folder' }, 1],
])('without a compiler, %s', (_, env, status) => {
  const ended = prepare(env)
  expect(ended.stderr).toMatch(/^holdfast: not built, .*npm ci --include=dev\n$/)
  expect(ended.status).toBe(status)
})

test('what is built already needs none', () => {
  mkdirSync(join(folder, 'dist'))
  expect(prepare({ npm_package_resolved: 'a folder' })).toMatchObject({ status: 0, stderr: '' })
})
