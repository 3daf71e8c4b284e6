/** A Vite plugin that runs the tests of a release against the current sources and the current build of the CLI. */
import { dirname, join, relative, resolve, sep } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Plugin } from 'vitest/config'
import { EDITS } from './edits.js'

const root = resolve(dirname(fileURLToPath(import.meta.url)), '../../..')

/** Matches a test file of an unpacked release, and captures the release's folder and the path below `test/`. */
const RELEASED_TEST = /^(.*\/\.cache\/release-\w+)\/test\/(.*)$/
/** The helpers that read and write stored rows and znodes. They keep the release's own code for that. */
const STORE_INSPECTORS = /(sql|zookeeper)-environment\.ts$|lock-file\.ts$|^support\/(databases|zookeeper)\//
/** The modules that those helpers do take from today: the library under test, and the engines that they spy on. */
const UNDER_TEST = /^src\/index\.js$|stores\/\w+\/engine\.js$/

/** Matches a source file of a release's CLI. */
const RELEASED_CLI = /\/\.cache\/release-\w+\/cli\/src\//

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
      // The project's root may have another version of the CLI's dependencies.
      if (RELEASED_CLI.test(importer) && !source.startsWith('.'))
        return this.resolve(source, join(root, 'cli/src/main.ts'))
      const [, release, test = ''] = RELEASED_TEST.exec(importer) ?? []
      if (release === undefined || !source.startsWith('.')) return undefined
      const path = relative(release, resolve(dirname(importer), source)).replaceAll(sep, '/')
      if (!/^(cli\/)?src\//.test(path)) return undefined
      if (STORE_INSPECTORS.test(test) && !UNDER_TEST.test(path)) return undefined
      return join(root, path.replace(/\.js$/, '.ts'))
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
