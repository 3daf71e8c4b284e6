/** Runs a copy of tools/check/manual.mjs on a small manual. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { TempFolder } from '../../safety/runner/temp-folder.js'

const CHECKER = 'tools/check/manual.mjs'
const TARGETS = ['page.md#a-heading', 'page.md#explicit', 'page.md#missing', 'missing.md']
const LINKS = TARGETS.map((target) => `[link](docs/${target})`).join('\n')

/** Returns the problems that the checker finds in a repository with these files and one release. */
function problemsOf(files: Record<string, string>, releasedReadme = ''): readonly string[] {
  using folder = new TempFolder('holdfast-manual-')
  const git = (args: readonly string[], input = ''): string =>
    execFileSync('git', args, { cwd: folder.path, input, encoding: 'utf8' }).trim()
  git(['init', '--quiet'])
  const blob = git(['hash-object', '-w', '--stdin'], releasedReadme)
  git(['update-ref', 'refs/tags/v1', git(['mktree'], `100644 blob ${blob}\tREADME.md\n`)])
  const repository = {
    [CHECKER]: readFileSync(new URL(`../../${CHECKER}`, import.meta.url), 'utf8'),
    'tools/test/release.mjs': "export const RELEASES = ['v1']",
    'docs/page.md': '# A heading\n\n<a id="explicit"></a>\n',
    'README.md': '',
    ...files,
  }
  for (const [path, text] of Object.entries(repository)) {
    mkdirSync(dirname(join(folder.path, path)), { recursive: true })
    writeFileSync(join(folder.path, path), text)
  }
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
  expect(problemsOf({}, `${LINKS} [own section](#gone)`)).toEqual([
    'README.md of v1: docs/page.md has no section #missing',
    'README.md of v1: broken link to docs/missing.md',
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
