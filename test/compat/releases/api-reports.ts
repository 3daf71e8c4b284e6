/** Derives the public API of each release from its sources. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { CompilerState, Extractor, ExtractorConfig } from '@microsoft/api-extractor'
import { isolatedDeclarationSync } from 'rolldown/experimental'
import { ensureRelease, RELEASES } from '../../../tools/test/release.mjs'

const ROOT = join(import.meta.dirname, '../../..')
const COMPILER_OPTIONS = {
  target: 'es2022',
  lib: ['es2022', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
  strict: true,
  skipLibCheck: true,
}

/** The entry points of all releases. `source` is the path below `src/`, without `.ts`. */
export const ENTRY_POINTS = RELEASES.flatMap((commit) =>
  Object.entries({ holdfast: 'index', 'holdfast/otel': 'otel/index' })
    .filter(([, source]) => existsSync(join(ensureRelease(commit), 'src', `${source}.ts`)))
    .map(([module, source]) => ({ commit, module, source, name: `${commit}-${module.replace('/', '-')}` })),
)

/** Writes API Extractor's report on each entry point into `folder`, as `NAME.api.md`. */
export function writeApiReports(folder: string): void {
  for (const commit of RELEASES) emitDeclarations(join(ensureRelease(commit), 'src'), join(folder, commit))
  const files = ENTRY_POINTS.map(({ commit, source }) => join(folder, commit, `${source}.d.ts`))
  // One compilation for all releases, because most of its time goes to Node's types.
  let compilerState: CompilerState | undefined
  for (const [i, { name }] of ENTRY_POINTS.entries()) {
    const config = ExtractorConfig.prepare({
      configObjectFullPath: undefined,
      packageJsonFullPath: join(ROOT, 'package.json'),
      configObject: {
        projectFolder: ROOT,
        mainEntryPointFilePath: String(files[i]),
        compiler: { overrideTsconfig: { compilerOptions: COMPILER_OPTIONS, files } },
        apiReport: {
          enabled: true,
          reportFileName: name,
          reportFolder: folder,
          reportTempFolder: folder,
          includeForgottenExports: true,
        },
        newlineKind: 'lf',
      },
    })
    compilerState ??= CompilerState.create(config)
    // Its messages are about doc comments.
    Extractor.invoke(config, {
      localBuild: true,
      compilerState,
      messageCallback: (it) => (it.handled = true),
    })
  }
}

/** Uses Rolldown's emitter, because TypeScript's needs about ten seconds for each release. */
function emitDeclarations(sourceFolder: string, folder: string): void {
  for (const file of readdirSync(sourceFolder, { recursive: true, encoding: 'utf8' })) {
    if (!file.endsWith('.ts')) continue
    const { code, errors } = isolatedDeclarationSync(file, readFileSync(join(sourceFolder, file), 'utf8'))
    if (errors.length > 0) throw new Error(`${join(sourceFolder, file)}: ${String(errors[0]?.message)}`)
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    writeFileSync(join(folder, file.replace(/ts$/, 'd.ts')), code)
  }
}
