/** A Vite plugin that runs a release's tests against the current sources. */
import { dirname, join, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plugin } from 'vitest/config'
import { RELEASE_FOLDER } from '../../../tools/test/release.mjs'

const here = dirname(fileURLToPath(import.meta.url))
/** The folder of the released tests that compare every key on the server. */
const golden = join(RELEASE_FOLDER, 'test', 'golden') + sep
const [tests, sources] = [join(RELEASE_FOLDER, 'test') + sep, join(RELEASE_FOLDER, 'src') + sep]

/** Redirects the imports of the release's tests from its own `src` to the current one. */
export function currentSources(): Plugin {
  return {
    name: 'holdfast:current-sources',
    enforce: 'pre',
    resolveId(source, importer) {
      if (importer?.startsWith(tests) !== true || !source.startsWith('.')) return undefined
      const file = resolve(dirname(importer), source)
      if (!file.startsWith(sources)) return undefined
      if (file !== join(sources, 'index.js')) return join(here, 'internals.ts')
      return importer.startsWith(golden)
        ? join(here, 'without-identity.ts')
        : resolve(here, '../../../src/index.ts')
    },
  }
}
