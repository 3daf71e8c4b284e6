// `npm run mutate`: breaks the source in small ways with StrykerJS, and lists the edits that no test notices.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { ensureDependencies } from '../dependencies.mjs'
import { ensureRuntime } from '../servers/runtimes.mjs'
import { runNode } from '../test/vitest.mjs'

const HELP = `usage: npm run mutate -- [--since COMMIT | FILE[:FROM-TO] …] [--tests GLOB] …

Mutates the lines of src/ that differ from COMMIT (default: HEAD), or the given files, and runs the unit tests, the
contracts in memory and the simulated fault suites on each mutant. --tests replaces those tests with others.

A timeout counts as a kill, so run nothing heavy beside it. The report is in build/mutation/.`

const git = (...args) => execFileSync('git', args, { encoding: 'utf8', maxBuffer: Infinity, stdio: 'pipe' })

/** Returns the new files, and the added or changed lines of the others as `file:from-to`. */
function changedSince(commit) {
  const ranges = git('ls-files', '--others', '--exclude-standard', 'src/*.ts').match(/.+/g) ?? []
  const diff = git(
    'diff',
    '--unified=0',
    '--no-prefix',
    '--no-color',
    '--end-of-options',
    commit,
    '--',
    'src/*.ts',
  )
  let file
  for (const [, name, from, count = 1] of diff.matchAll(/^\+\+\+ (.+)|^@@ \S+ \+(\d+)(?:,(\d+))?/gm)) {
    file = name ?? file
    if (from !== undefined && count > 0) ranges.push(`${file}:${from}-${Number(from) + Number(count) - 1}`)
  }
  return ranges
}

async function main() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      since: { type: 'string', default: 'HEAD' },
      tests: { type: 'string', multiple: true },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    console.log(HELP)
    return 0
  }
  const targets = positionals.length > 0 ? positionals : changedSince(values.since)
  if (targets.length === 0) throw new Error(`no line of src/ has changed since ${values.since}\n\n${HELP}`)
  if (!ensureDependencies(import.meta.dirname)) return 1
  const stryker = join(import.meta.dirname, 'node_modules/@stryker-mutator/core/bin/stryker.js')
  return runNode([stryker, 'run', 'tools/mutate/stryker.config.json', '--mutate', targets.join(',')], {
    // Stryker does not run on Node 20.
    HOLDFAST_TEST_NODE: await ensureRuntime('node24'),
    // Some tests unpack a release, and git refuses that in Stryker's untracked copy of the sources.
    GIT_DIR: git('rev-parse', '--absolute-git-dir').trim(),
    HOLDFAST_MUTATION_TESTS: values.tests?.join('\n'),
  })
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(`holdfast: ${error.message}`)
  process.exitCode = 2
}
