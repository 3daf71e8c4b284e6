/** Runs a copy of tools/check/manual.mjs on a small manual. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.js'

it('accepts links to headings and explicit anchors, and reports all others', () => {
  using folder = new TempFolder('holdfast-manual-')
  const checker = join(folder.path, 'tools/check/manual.mjs')
  cpSync(new URL('../../tools/check/manual.mjs', import.meta.url), checker)
  mkdirSync(join(folder.path, 'docs'))
  writeFileSync(join(folder.path, 'docs/page.md'), '# A heading\n\n<a id="explicit"></a>\n')
  const targets = ['page.md#a-heading', 'page.md#explicit', 'page.md#missing', 'missing.md']
  writeFileSync(join(folder.path, 'README.md'), targets.map((target) => `[link](docs/${target})`).join('\n'))

  const { status, stdout } = spawnSync(process.execPath, [checker], { encoding: 'utf8' })

  expect(stdout.trimEnd().split('\n')).toEqual([
    'README.md: docs/page.md has no section #missing',
    'README.md: broken link to docs/missing.md',
  ])
  expect(status).toBe(1)
})
