/** Lets the tests of a release run on today's sources. */
import { dirname, join, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plugin } from 'vitest/config'
import { RELEASE_FOLDER } from '../../../tools/test/release.mjs'

const here = dirname(fileURLToPath(import.meta.url))
/** Those that compare every key. */
const golden = join(RELEASE_FOLDER, 'test', 'golden') + sep
const [tests, sources] = [join(RELEASE_FOLDER, 'test') + sep, join(RELEASE_FOLDER, 'src') + sep]

/** What tests of the release import from its `src` comes from ours. */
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
