// Bundles the .d.ts files that TypeScript emits into one file, using API Extractor.
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Provides the types for `await using`, which a project with only ES2022 and no Node.js types lacks. */
const DISPOSABLE_REFERENCE = '/// <reference lib="esnext.disposable" />\n'

/** Writes all declarations that `entry` exports into `file`. */
export function rollUp(entry, file) {
  runApiExtractor(entry, file)
  const text = readFileSync(file, 'utf8')
  if (/\bAsyncDisposable\b/.test(text)) writeFileSync(file, DISPOSABLE_REFERENCE + text)
}

function runApiExtractor(mainEntryPointFilePath, untrimmedFilePath) {
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: `${root}package.json`,
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath,
      compiler: { tsconfigFilePath: '<projectFolder>/tsconfig.build.json' },
      apiReport: { enabled: false },
      dtsRollup: { enabled: true, untrimmedFilePath },
      docModel: { enabled: false },
      tsdocMetadata: { enabled: false },
      newlineKind: 'lf',
    },
  })
  // Suppresses API Extractor's messages, because `npm run check -- docs` checks the doc comments.
  const messageCallback = (message) => (message.handled = true)
  Extractor.invoke(config, { localBuild: true, messageCallback })
}
