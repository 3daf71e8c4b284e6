// Prints the public API of a build: `node tools/check/api-report.mjs <declaration file>`. See test/compat/releases/README.md.
// It shares no configuration with the build, so that the report of a release stays reproducible when the build changes.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor'

const root = fileURLToPath(new URL('../..', import.meta.url))
const compilerOptions = {
  target: 'es2022',
  lib: ['es2022', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
  strict: true,
  skipLibCheck: true,
}

/**
 * Returns API Extractor's report on a declaration file.
 * @param {string} declarationFile an absolute path
 * @returns {string}
 */
export function apiReport(declarationFile) {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-api-'))
  try {
    const config = ExtractorConfig.prepare({
      configObjectFullPath: undefined,
      packageJsonFullPath: join(root, 'package.json'),
      configObject: {
        projectFolder: root,
        mainEntryPointFilePath: declarationFile,
        compiler: { overrideTsconfig: { compilerOptions, files: [declarationFile] } },
        apiReport: {
          enabled: true,
          reportFileName: 'holdfast',
          reportFolder: folder,
          reportTempFolder: folder,
          includeForgottenExports: true,
        },
        newlineKind: 'lf',
      },
    })
    // Doc comments are checked by `npm run check -- docs`.
    Extractor.invoke(config, { localBuild: true, messageCallback: (message) => (message.handled = true) })
    return readFileSync(join(folder, 'holdfast.api.md'), 'utf8')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  if (process.argv[2] === undefined)
    throw new Error('usage: node tools/check/api-report.mjs <declaration file>')
  process.stdout.write(apiReport(resolve(process.argv[2])))
}
