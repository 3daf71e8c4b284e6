// Rolls the compiler's declarations up into one file, with API Extractor.
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Compilers know `await using` by this library only, which neither ES2022 nor a program without the types of Node brings. */
const LIBRARY = '/// <reference lib="esnext.disposable" />\n'

/** Writes all that `entry` declares into one file. */
export function rollUp(entry, file) {
  extract(entry, file)
  const text = readFileSync(file, 'utf8')
  if (/\bAsyncDisposable\b/.test(text)) writeFileSync(file, LIBRARY + text)
}

function extract(mainEntryPointFilePath, untrimmedFilePath) {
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
  // What it has to say of doc comments is the business of `npm run check -- docs`.
  const messageCallback = (message) => (message.handled = true)
  Extractor.invoke(config, { localBuild: true, messageCallback })
}
