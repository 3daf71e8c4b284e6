/** A Vite plugin that runs the tests of a release against the current sources and the current build of the CLI. */
import { existsSync } from 'node:fs'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Plugin } from 'vitest/config'
import { EDITS } from './edits.js'

const here = dirname(fileURLToPath(import.meta.url))
const root = resolve(here, '../../..')

/** Matches a test file of an unpacked release, and captures the release's folder and the path below `test/`. */
const RELEASED_TEST = /^(.*\/\.cache\/release-\w+)\/test\/(.*)$/
/** The helpers that read and write stored rows and znodes. They keep the release's own code for that. */
const STORE_INSPECTORS =
  /(sql|zookeeper)-(world|environment)\.ts$|lock-file\.ts$|^support\/(databases|zookeeper)\//
/** The modules that those helpers do take from today: the library under test, and the engines that they spy on. */
const UNDER_TEST = /^src\/index\.js$|(sql|line)-engine\.js$|stores\/\w+\/engine\.js$/

/** The helpers that start a server for each test. They get today's, which joins the test's simulation. */
const SERVER_STARTERS = /^(golden\/stage|faults\/scene|contract\/red-(world|lock-environment))\.ts$/

/** The relative URL by which the CLI tests find the program. */
const RELEASED_PROGRAM = /'[./]+cli\/dist\/holdfast\.js'/

export function currentSources(): Plugin {
  return {
    name: 'holdfast:current-sources',
    enforce: 'pre',
    // Vitest caches transformed files by their content, which does not reflect the edits.
    configureVitest(context) {
      context.experimental_defineCacheKeyGenerator(({ id }) =>
        RELEASED_TEST.test(id) ? JSON.stringify(EDITS) : undefined,
      )
    },
    resolveId(source, importer = '') {
      const [, release, test = ''] = RELEASED_TEST.exec(importer) ?? []
      if (release === undefined || !source.startsWith('.')) return undefined
      const path = relative(release, resolve(dirname(importer), source)).replaceAll(sep, '/')
      if (path === 'test/support/server.js' && SERVER_STARTERS.test(test))
        return join(root, 'test/support/server.ts')
      if (!/^(cli\/)?src\//.test(path)) return undefined
      if (STORE_INSPECTORS.test(test) && !UNDER_TEST.test(path)) return undefined
      // These tests compare every key on the server.
      if (path === 'src/index.js' && test.startsWith('golden/')) return join(here, 'without-identity.ts')
      const current = join(root, path.replace(/\.js$/, '.ts'))
      return existsSync(current) ? current : join(here, 'internals.ts')
    },
    transform(code, id) {
      const [, release, test] = RELEASED_TEST.exec(id) ?? []
      if (release === undefined) return undefined
      let text = code.replace(
        RELEASED_PROGRAM,
        JSON.stringify(pathToFileURL(join(root, 'cli/dist/holdfast.js'))),
      )
      for (const [from, to] of EDITS[`${release.replace(/.*-/, '')} ${String(test)}`] ?? []) {
        if (!text.includes(from)) throw new Error(`${id} does not contain ${from}`)
        text = text.replaceAll(from, () => to)
      }
      return text
    },
  }
}
