/** Runs a copy of tools/check/manual.mjs on a small manual. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.ts'

const CHECKER = 'tools/check/manual.mjs'
const TARGETS = ['page.md#a-heading', 'page.md#explicit', 'page.md#missing', 'missing.md']
const LINKS = TARGETS.map((target) => `[link](docs/${target})`).join('\n')

function write(folder: string, files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
}

/** Returns the problems that the checker finds in a repository with these files. */
function problemsOf(files: Record<string, string>): readonly string[] {
  using folder = new TempFolder('holdfast-manual-')
  const repository = {
    [CHECKER]: readFileSync(new URL(`../../${CHECKER}`, import.meta.url), 'utf8'),
    'docs/page.md': '# A heading\n\n<a id="explicit"></a>\n',
    'README.md': '',
    ...files,
  }
  write(folder.path, repository)
  const { status, stdout } = spawnSync(process.execPath, [join(folder.path, CHECKER)], { encoding: 'utf8' })
  expect(status).toBe(1)
  return stdout.trimEnd().split('\n')
}

it('accepts links to headings and explicit anchors, and reports all others', () => {
  expect(problemsOf({ 'README.md': LINKS })).toEqual([
    'README.md: docs/page.md has no section #missing',
    'README.md: broken link to docs/missing.md',
  ])
})

it('reports a message that names a missing page or section', () => {
  const problems = problemsOf({
    'cli/src/run.ts': TARGETS.map((target) => `fail('See docs/${target}.')`).join('\n'),
    'src/lock.ts': `fail('See "A heading" in docs/page.md, "Old name" in docs/page.md and https://a.example/docs/b.md')`,
  })
  expect(problems.map((problem) => problem.replaceAll('\\', '/'))).toEqual([
    'cli/src/run.ts: docs/page.md has no section #missing',
    'cli/src/run.ts: broken link to docs/missing.md',
    'src/lock.ts: docs/page.md has no section #old-name',
  ])
})
