/** Runs a copy of tools/check/manual.mjs on a small manual. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.js'

const CHECKER = 'tools/check/manual.mjs'
const TARGETS = ['page.md#a-heading', 'page.md#explicit', 'page.md#missing', 'missing.md']
const LINKS = TARGETS.map((target) => `[link](docs/${target})`).join('\n')

function write(folder: string, files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
}

/** Returns the problems that the checker finds in a repository with these files and one release. */
function problemsOf(files: Record<string, string>, released: Record<string, string> = {}): readonly string[] {
  using folder = new TempFolder('holdfast-manual-')
  const git = (...args: readonly string[]): string =>
    execFileSync('git', args, { cwd: folder.path, encoding: 'utf8' }).trim()
  git('init', '--quiet')
  write(folder.path, released)
  git('add', '--all')
  git('update-ref', 'refs/tags/v1', git('write-tree'))
  for (const path of Object.keys(released)) rmSync(join(folder.path, path))
  const repository = {
    [CHECKER]: readFileSync(new URL(`../../${CHECKER}`, import.meta.url), 'utf8'),
    'tools/test/release.mjs': "export const LATEST_RELEASE = 'v1', RELEASES = ['v1']",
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

it("reports the links of a released README that today's manual has broken", () => {
  expect(problemsOf({}, { 'README.md': `${LINKS} [own section](#gone)` })).toEqual([
    'README.md of v1: docs/page.md has no section #missing',
    'README.md of v1: broken link to docs/missing.md',
  ])
})

it('reports the pages and sections of the released manual that are gone', () => {
  const released = {
    'docs/page.md': '# A heading\n\n## Explicit\n\n## Missing\n',
    'docs/missing.md': '# Missing\n\n## A section\n',
    'docs/benchmarks.md': '# Not in the package\n',
  }
  expect(problemsOf({}, released)).toEqual([
    'the manual of v1: broken link to docs/missing.md',
    'the manual of v1: docs/page.md has no section #missing',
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
