// What the package weighs for those who install, bundle or load it, and the limits that keep it from growing. Needs a build.
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
const dist = join(root, 'dist')
const ROUNDS = 21

/** The code, pages and examples that have a budget of their own, in kB. Every other file counts for Redis alone. */
const ADDITIONS = [
  { what: 'databases', files: /database/, most: 107 },
  { what: 'ZooKeeper', files: /zookeeper/, most: 100 },
  { what: 'metrics', files: /otel|metrics|^observability/, most: 48 },
  { what: 'the page of the command line', files: /command-line/, most: 9 },
]

/**
 * Loads ioredis, which loads what both need of Node, imports the package, and makes a lock. Taking the lock reads no more files
 * (test/package/parts.test.ts). It counts time on the processor. A busy machine gives lower shares, so set the limits on a quiet one.
 */
const PROGRAM = `
  function step(work) {
    const before = process.cpuUsage()
    work()
    const { user, system } = process.cpuUsage(before)
    return { time: user + system, files: Object.keys(require.cache) }
  }
  let Redis, Holdfast
  const ioredis = step(() => ({ Redis } = require('ioredis')))
  const imported = step(() => ({ Holdfast } = require('./dist/index.cjs')))
  const client = new Redis({ lazyConnect: true })
  const made = step(() => new Holdfast(client).lock('job'))
  console.log(JSON.stringify({ ioredis, imported, made }))`

function answerOf(command, args) {
  return JSON.parse(execFileSync(command, args, { cwd: root, encoding: 'utf8' }))
}

/** Unpacked, without what npm adds to a folder. */
function installed() {
  const [{ files }] = answerOf('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'])
  const kb = (list) => Math.ceil(list.reduce((sum, { size }) => sum + size, 0) / 1_000)
  const kbOf = (addition) =>
    kb(files.filter(({ path }) => ADDITIONS.find((one) => one.files.test(path)) === addition))
  return [
    { what: 'in all', is: kb(files) },
    { what: 'Redis alone', is: kbOf(undefined), most: 1_000 },
    ...ADDITIONS.map((addition) => ({ ...addition, is: kbOf(addition) })),
  ]
}

/** A bundle of the package without any client. A bundler takes all parts along; here those that are not `loaded` are left out. */
async function bundledKb(loaded) {
  const ours = loaded?.filter((file) => dirname(file) === dist).map((file) => basename(file))
  const unread = ours === undefined ? [] : readdirSync(dist).filter((file) => !ours.includes(file))
  const { outputFiles } = await build({
    stdin: { contents: "export { Holdfast } from './dist/index.cjs'", resolveDir: root },
    bundle: true,
    packages: 'external',
    external: unread.map((file) => `./${file}`),
    platform: 'node',
    format: 'esm',
    minify: true,
    write: false,
  })
  return Math.ceil(gzipSync(outputFiles[0].contents).length / 1_000)
}

/** Each run is compared with its own time for ioredis, since the speed of a machine changes from second to second. */
function medianShare(runs, timeOf) {
  const shares = runs.map((run) => timeOf(run) / run.ioredis.time).sort((a, b) => a - b)
  return Number(shares[(shares.length - 1) / 2].toFixed(2))
}

// Node gets no flags for V8: even --single-threaded slows ioredis down, and would flatter the shares.
const runs = Array.from({ length: ROUNDS }, () => answerOf(process.execPath, ['-e', PROGRAM]))
const [IMPORT, LOCK] = ['the import alone', 'the import and a lock on ioredis']
const figures = {
  'installed, kB': installed(),
  'bundled, minified and gzipped, kB': [
    { what: 'in all', is: await bundledKb(), most: 196 },
    { what: IMPORT, is: await bundledKb(runs[0].imported.files), most: 80 },
    { what: LOCK, is: await bundledKb(runs[0].made.files), most: 107, aim: 80 },
  ],
  'time to load, as a share of that of ioredis': [
    { what: IMPORT, is: medianShare(runs, (run) => run.imported.time), most: 0.31, aim: 0.2 },
    { what: LOCK, is: medianShare(runs, (run) => run.imported.time + run.made.time), most: 0.49 },
  ],
}
for (const [title, rows] of Object.entries(figures)) {
  console.log(title)
  for (const { what, is, most = Infinity, aim } of rows) {
    const limit =
      most === Infinity ? '' : ` (at most ${most}${aim === undefined ? '' : `; the aim is ${aim}`})`
    console.log(`  ${what}: ${is}${limit}`)
    if (!(is <= most)) process.exitCode = 1
  }
}
