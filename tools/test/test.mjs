// Every test of Holdfast, in four runs; the last line of each is the sum.
//   (nothing)            the quick run: shows that the product works, in minutes
//   --full               all that the quick run leaves out
//   --interop            Redisson itself, in all versions and at length
//   --matrix [server …]  every object over every client on every topology, on servers of every version
// Other arguments go to vitest, to select some tests of the first two.
import { relative } from 'node:path'
import { RUN_SEPARATELY } from './absences.mjs'
import { ensureDatabase } from '../servers/databases.mjs'
import { PartTimes } from './part-times.mjs'
import { HOW_TO_INSTALL } from '../servers/redis-server.mjs'
import { ensureRedissonPeer, PeerMissing, REDISSON_VERSIONS } from '../servers/redisson-peer.mjs'
import { ensureRelease } from './release.mjs'
import { findUnsteady } from './retry.mjs'
import { ensureServer, SERVER_NAMES, versionOf } from '../servers/redis-versions.mjs'
import { Stalls } from './stalls.mjs'
import { printSummary } from './summary.mjs'
import { Tally } from './tally.mjs'
import { node, runAgain, runVitest } from './vitest.mjs'
import { ensureZookeeper } from '../servers/zookeeper.mjs'

/** What stands in the names of files that only the full run has. */
const FULL = '.full.test.'
const MAIN_PROJECTS = ['holdfast', 'cli', 'package'].flatMap((name) => ['--project', name])
/** The first has DELIFEQ, the second DELEX. */
const NATIVE_SERVERS = ['valkey-9', 'redis-8.6']
const SQL_SERVERS = [
  { title: 'PostgreSQL', project: 'postgres', needs: ['postgres'], shapes: ['postgres', 'postgres-standby'] },
  { title: 'PgBouncer', project: 'pgbouncer', needs: ['postgres', 'pgbouncer'] },
  { title: 'MySQL', project: 'mysql', needs: ['mysql'] },
  { title: 'MariaDB', project: 'mariadb', needs: ['mariadb'], shapes: ['mariadb'] },
]
/** All that depends on servers and clients. */
const MATRIX_FOLDERS = [
  'test/contract/',
  'test/properties/',
  ...['clients', 'cluster', 'doctor', 'replication', 'scripts', 'sentinel', 'topologies'].map(
    (name) => `test/stores/redis/${name}/`,
  ),
  '.cache/test/stores/redis/',
]
const INTEROP_FILES = ['redisson-4', 'redisson-3', 'redisson-3-18'].map(
  (name) => `test/compat/redisson/${name}.test.ts`,
)

const [kind, ...rest] = process.argv.slice(2)
const isCi = process.env.HOLDFAST_CI === '1'
// A run that asks for particular servers fails without them, too.
const tally = new Tally({ strict: isCi || kind === '--interop' || kind === '--matrix' })
const times = new PartTimes()
const stalls = new Stalls()

/** A step that passes or fails as a whole. */
async function step(title, args) {
  console.log(`\n== ${title}`)
  tally.addStep(title, (await times.time(title, () => node(args))) === 0)
}

function safetyRun(title, args = []) {
  return step(title, ['--import', 'tsx', 'safety/run.ts', '--short', ...args])
}

async function vitest(title, args, env = {}) {
  console.log(`\n== ${title}`)
  const record = await times.time(title, () => runVitest(args, env))
  const again = (tests) => runAgain(tests, env)
  tally.add(record, isCi ? await findUnsteady(record.failed, again, tally.unsteady) : [])
  if (record.withoutServer.length > 0) leaveOutFiles(record.withoutServer, { ...process.env, ...env })
}

/** Names the tests that could not start the server that `HOLDFAST_MISSING` names. */
function leaveOutFiles(files, { HOLDFAST_MISSING: server }) {
  const tests = files.reduce((sum, file) => sum + file.tests, 0)
  const folders = new Set(files.map(({ file }) => relative('.', file).split(/[\\/]/, 2).join('/')))
  const where = `${tests} tests in ${files.length} files under ${[...folders].sort().join(', ')}`
  const advice = server === 'redis-server' ? `\n    To run them, ${HOW_TO_INSTALL}` : ''
  tally.leaveOut(`tests that need ${server}`, `${where}${advice}`, tests)
}

/** Runs a part that needs a download or a tool, and returns its result. Without that, the part is left out. */
async function ifThere(part, bring, run) {
  let found
  try {
    found = await bring()
  } catch (error) {
    // A mistake in our own tools is a failure.
    if (error.name === 'Error') tally.leaveOut(part, error.message)
    else tally.addStep(`${part}: ${error.stack}`, false)
    return undefined
  }
  return run(found)
}

/** The tests with Redisson itself. */
function interop(versions) {
  const files = versions.map((version) => INTEROP_FILES[REDISSON_VERSIONS.indexOf(version)])
  const title = `interop with Redisson ${versions.join(', ')}`
  const bring = () => {
    try {
      for (const version of versions) ensureRedissonPeer(version)
    } catch (error) {
      if (error instanceof PeerMissing) throw error
      console.log(error.message)
      tally.addStep(`${title}: its program is not built`, false)
      return false
    }
    return true
  }
  return ifThere("Java's Redisson itself", bring, async (isBuilt) => {
    if (isBuilt) await vitest(title, ['--project', 'interop', ...files])
  })
}

/** One vitest run for all SQL servers, so that their long contract files overlap; then the safety runs. */
async function sqlServers(args) {
  const available = []
  for (const server of SQL_SERVERS) {
    const bring = async () => {
      for (const name of server.needs) await ensureDatabase(name)
    }
    await ifThere(`the tests on ${server.title}`, bring, () => available.push(server))
  }
  if (available.length === 0) return
  const projects = available.flatMap(({ project }) => ['--project', project])
  await vitest(available.map(({ title }) => title).join(', '), [...projects, ...args])
  for (const shape of available.flatMap(({ shapes = [] }) => shapes))
    await safetyRun(`safety run on ${shape}, short form`, ['--shape', shape])
}

/** Without ZooKeeper 3.9, the tests on 3.8 still run. */
async function zookeeper(args) {
  const env = {}
  await ensureZookeeper('3.9').catch((error) => {
    console.log(error.message)
    env.HOLDFAST_MISSING = 'ZooKeeper 3.9'
  })
  await vitest('ZooKeeper', ['--project', 'zookeeper', ...args], env)
  await safetyRun('safety run on ZooKeeper, short form', ['--shape', 'zookeeper'])
}

/** Commands of a server's own in place of scripts. */
function native(name) {
  return ifThere(
    `native commands of ${name}`,
    () => ensureServer(name),
    (server) => vitest(`commands of ${name}`, ['--project', 'native'], { HOLDFAST_REDIS_SERVER: server }),
  )
}

/** The full product, one server after the other. */
async function matrix(names) {
  process.env.HOLDFAST_MATRIX = 'full'
  process.env.HOLDFAST_SEED ??= 'random'
  for (const name of names) {
    await ifThere(
      `everything on ${name}`,
      () => ensureServer(name),
      async (server) => {
        if (NATIVE_SERVERS.includes(name)) await native(name)
        const title = `${name}, which is ${versionOf(server)}`
        const args = ['--project', 'holdfast', ...MATRIX_FOLDERS]
        await vitest(title, args, { HOLDFAST_REDIS_SERVER: server })
      },
    )
  }
}

async function quick() {
  await vitest('quick run', MAIN_PROJECTS, { HOLDFAST_TESTS: 'quick' })
  if (!isCi) tally.leaveOut('the slower tests', 'npm run test:full')
}

async function full() {
  await vitest('full run', [...MAIN_PROJECTS, FULL])
  const hasReleases = await ifThere('compatibility with the released commits', ensureRelease, () => true)
  const args = hasReleases ? [] : ['--exclude', '**/releases.*']
  await sqlServers(args)
  await ifThere(
    'the tests on ZooKeeper',
    () => ensureZookeeper('3.8'),
    () => zookeeper(args),
  )
  if (hasReleases) await vitest('compatibility with the released commits', ['--project', 'releases'])
  for (const name of NATIVE_SERVERS) await native(name)
  await interop(REDISSON_VERSIONS.slice(0, 1))
  await safetyRun('safety run, short form')
  for (const [suite, command] of Object.entries(RUN_SEPARATELY)) tally.leaveOut(suite, command)
}

if ((kind === '--full' || kind === '--interop') && rest.length > 0) {
  console.error(`This runs everything. For ${rest.join(' ')} only: npm test -- ${rest.join(' ')}`)
  process.exit(2)
}
switch (kind) {
  case undefined:
    await quick()
    break
  case '--full':
    await full()
    break
  case '--interop':
    process.env.HOLDFAST_INTEROP = 'full'
    await interop(REDISSON_VERSIONS)
    break
  case '--matrix':
    await matrix(rest.length === 0 ? SERVER_NAMES : rest)
    break
  default:
    await vitest('some tests', [kind, ...rest])
}
printSummary([...times.told(), ...stalls.told(), ...tally.summary()])
if (!tally.isGreen) process.exitCode = 1
