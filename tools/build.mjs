// Builds the package: the code in as few files as programs load, and its declarations in one, where a reader finds all that the package
// offers on one page. Builds the command line, too, as two programs.
// `--if-stale` does nothing when all is up to date.
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build as bundle, transform } from 'esbuild'
import { rollUp } from './declarations.mjs'
import { bundleInParts, PART_FILES } from './parts.mjs'
import { withoutComments } from './without-comments.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))
const stamp = join(root, '.cache', 'built-from')
const INPUTS = [
  'tsconfig.json',
  'tsconfig.build.json',
  'tools/build.mjs',
  'tools/declarations.mjs',
  'tools/part-plan.mjs',
  'tools/parts.mjs',
  'tools/without-comments.mjs',
  'package.json',
]

/** The packages that may be loaded, in the order of their names. */
const CLIENTS = ['@valkey/valkey-glide', 'ioredis', 'mariadb', 'mysql2', 'pg', 'postgres', 'redis']

const SOURCES = ['src', 'cli/src']
const RESULTS = [
  ...['index.cjs', ...PART_FILES, 'index.d.cts', 'otel.cjs', 'otel.d.cts'].map((file) => join('dist', file)),
  ...['holdfast.js', 'guardian.js'].map((file) => join('cli/dist', file)),
]

/** A digest of everything that the result depends on. */
function digest() {
  const files = SOURCES.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true })
      .filter((name) => name.endsWith('.ts'))
      .map((name) => join(folder, name)),
  )
  const hash = createHash('sha256')
  for (const file of [...files.sort(), ...INPUTS]) hash.update(file).update(readFileSync(join(root, file)))
  return hash.digest('hex')
}

function isFresh(wanted) {
  if (!RESULTS.every((file) => existsSync(join(root, file)))) return false
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted
}

/** Resolves to whether the compiler had nothing to say. */
function declare(folder) {
  const tsc = createRequire(import.meta.url).resolve('typescript/bin/tsc')
  const args = [tsc, '-p', 'tsconfig.build.json', '--outDir', folder]
  const child = spawn(process.execPath, args, { cwd: root, stdio: 'inherit' })
  return new Promise((done) => child.once('exit', (code) => done(code === 0)))
}

/**
 * CommonJS, which everything can load: Node's `import` and `require`, bundlers, and test runners that know nothing else. So no
 * program ever has two copies, whose errors would not be `instanceof` each other.
 */
const SETTINGS = {
  bundle: true,
  // Client libraries, and the API of OpenTelemetry, stay what they are: packages that the user may have.
  packages: 'external',
  platform: 'node',
  target: 'node20',
  format: 'cjs',
  logLevel: 'warning',
}

async function compileLibrary(folder) {
  const texts = await bundleInParts(SETTINGS)
  const code = new Map([...texts].map(([file, text]) => [file, loadingAnywhere(text)]))
  refuseOthers([...code.values()].join('\n'), CLIENTS)
  for (const [file, text] of code) writeFileSync(join(folder, file), await compact(text))
}

/**
 * Shortens white space and syntax, which saves a fifth of the code. Names stay, for stack traces, and lines stay short, since Node prints
 * the line of an uncaught error. The result is ASCII: one other character makes V8 keep the whole text in two bytes a character.
 */
async function compact(code) {
  const settings = {
    target: SETTINGS.target,
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 120,
    charset: 'ascii',
  }
  return (await transform(code, settings)).code
}

async function compileMetrics(outfile) {
  const entryPoints = [join(root, 'src/otel/index.ts')]
  const { outputFiles } = await bundle({ ...SETTINGS, entryPoints, write: false, plugins: [withoutComments] })
  const code = loadingAnywhere(outputFiles[0].text)
  refuseOthers(code, ['@opentelemetry/api'])
  writeFileSync(outfile, code)
}

/** A package that we would load without anybody having meant it is one that users do not have. */
function refuseOthers(code, wanted) {
  const loaded = [...code.matchAll(/\b(?:require|import)\("?([^")]*)/g)].map(([, name]) => name)
  const packages = [...new Set(loaded)].filter((name) => !name.startsWith('./')).sort()
  if (String(packages) !== String(wanted))
    throw new Error(`The build loads other packages than it should: ${packages}`)
}

/** The command, and the guardian that it starts beside each command of others. */
async function compileCommandLine(outdir) {
  await bundle({
    entryPoints: {
      holdfast: join(root, 'cli/src/main.ts'),
      guardian: join(root, 'cli/src/running/guardian.ts'),
    },
    outdir,
    bundle: true,
    // Else `holdfast` would be taken from its sources, as for the tests.
    tsconfigRaw: {},
    packages: 'external',
    platform: 'node',
    target: 'node20',
    format: 'esm',
    charset: 'utf8',
    logLevel: 'warning',
  })
  chmodSync(join(outdir, 'holdfast.js'), 0o755)
}

/**
 * Node reads a CommonJS file that is imported from end to end for the names that it exports, which takes longer than all the rest of
 * the import. So they stand in a file of their own.
 */
function entry(library) {
  const names = Object.keys(createRequire(import.meta.url)(library)).sort()
  return `'use strict'
const library = require('./holdfast.cjs')
module.exports = library
0 && (module.exports = { ${names.join(', ')} })
`
}

/**
 * In a bundle that is written as ESM nothing can be required; in test runners that load CommonJS by themselves there is no
 * `import()`. So Node's own modules come from `process`, and a client library by whichever way there is. Each stands in a `try`,
 * by which bundlers know that the package may be missing.
 */
function loadingAnywhere(code) {
  return code
    .replace(/\brequire\("(node:[^"]+)"\)/g, 'process.getBuiltinModule("$1")')
    .replace(
      /return await import\(("[^"]+")\);/g,
      'try { return require($1); } catch { return await import($1); }',
    )
}

/** Works in a folder of its own first, so that two builds at a time do not mix. */
async function build(wanted) {
  mkdirSync(join(root, '.cache'), { recursive: true })
  const folder = mkdtempSync(join(root, '.cache', 'build-'))
  try {
    const [declared, result] = [join(folder, 'declared'), join(folder, 'dist')]
    mkdirSync(result)
    if (!(await declare(declared))) return false
    rollUp(join(declared, 'index.d.ts'), join(result, 'index.d.cts'))
    rollUp(join(declared, 'otel/index.d.ts'), join(result, 'otel.d.cts'))
    await compileLibrary(result)
    await compileMetrics(join(result, 'otel.cjs'))
    writeFileSync(join(result, 'index.cjs'), entry(join(result, 'holdfast.cjs')))
    await compileCommandLine(join(folder, 'cli'))
    rmSync(stamp, { force: true })
    replace(join(root, 'dist'), result)
    replace(join(root, 'cli/dist'), join(folder, 'cli'))
    writeFileSync(stamp, wanted)
    return true
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function replace(old, made) {
  rmSync(old, { recursive: true, force: true })
  renameSync(made, old)
}

const wanted = digest()
const skip = process.argv.includes('--if-stale') && isFresh(wanted)
if (!skip && !(await build(wanted))) process.exitCode = 1
