// Generates one test file for each entry of test/contract/bindings.ts. Separate files are needed because
// Vitest schedules, filters and reruns tests by file.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** @typedef {Record<string, Record<string, { quick?: readonly string[], full?: readonly string[] }>>} Bindings */

/**
 * Writes one test file for each entry into `.cache/test/stores`, and deletes the files of removed entries.
 * @param {string} root the project folder
 * @param {Bindings} bindings
 */
export function writeBindings(root, bindings) {
  const folder = join(root, '.cache/test/stores')
  const files = new Map(testFilesOf(bindings).map(({ path, source }) => [join(folder, path), source]))
  for (const [file, source] of files) {
    // Some tests start vitest again while the outer run is reading these files.
    if (existsSync(file) && readFileSync(file, 'utf8') === source) continue
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, source)
  }
  for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
    if (path.endsWith('.ts') && !files.has(join(folder, path))) rmSync(join(folder, path), { force: true })
}

/** @param {Bindings} bindings */
function testFilesOf(bindings) {
  return Object.entries(bindings).flatMap(([store, suites]) =>
    Object.entries(suites).flatMap(([suite, runs]) =>
      Object.entries(runs).flatMap(([run, targets]) =>
        targets.map((target) => ({
          path: `${store}/${target}/${suite}${run === 'full' ? '.full' : ''}.test.ts`,
          source: `// Generated from test/contract/bindings.ts.
import { BINDERS } from '../../../../../test/stores/${store}/bind.js'

await BINDERS['${suite}']('${target}', '${run}')
`,
        })),
      ),
    ),
  )
}
