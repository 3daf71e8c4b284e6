// Runs the tests. The last line of output has the totals.
//   (no arguments)                       the quick run
//   --full [--no-safety | --only-safety] everything that the quick run omits
//   --coverage [vitest arguments]        branch coverage of src/
//   --interop                            the extended interoperability tests, on every Redisson version
//   --matrix [server …]                  each lock type, client and topology on other Redis/Valkey versions;
//                                        without a server, also the repetitions on other stores, bundlers and the CLI
// Any other arguments are passed to vitest, to select tests.
import { relative, resolve } from 'node:path'
import { ensureDatabase } from '../servers/databases.mjs'
import { HOW_TO_INSTALL } from '../servers/redis-server.mjs'
import { ensureServer, SERVER_NAMES, versionOf } from '../servers/redis-versions.mjs'
import { ensureRedissonPeer, PeerMissing, REDISSON_VERSIONS } from '../servers/redisson-peer.mjs'
import { ensureRuntime } from '../servers/runtimes.mjs'
import { ensureZookeeper } from '../servers/zookeeper.mjs'
import { findUnmetRequirements, RUN_SEPARATELY, TEST_REQUIREMENTS } from './absences.mjs'
import { ensureRelease } from './release.mjs'
import { StepTimes } from './step-times.mjs'
import { printSummary } from './summary.mjs'
import { Tally } from './tally.mjs'
import { runLanes, runNode } from './vitest.mjs'

/** A vitest filter for the files that only the full run includes. */
const FULL_ONLY_FILTER = '.full.test.'
const LIBRARY_PROJECTS = ['holdfast', 'sqlite']
const PROGRAM_PROJECTS = ['cli', 'package']
/**
 * The SQL servers to test. `needs` lists the programs to download. `shapes` lists the server topologies on
 * which the short safety test runs.
 */
const SQL_SERVERS = [
  { title: 'PostgreSQL', project: 'postgres', needs: ['postgres'], shapes: ['postgres', 'postgres-standby'] },
  { title: 'PgBouncer', project: 'pgbouncer', needs: ['postgres', 'pgbouncer'], shapes: [] },
  { title: 'MySQL', project: 'mysql', needs: ['mysql'], shapes: [] },
  { title: 'MariaDB', project: 'mariadb', needs: ['mariadb'], shapes: ['mariadb'] },
]
/** The tests whose results depend on the version of the Redis server. */
const MATRIX_FOLDERS = [
  'test/contract/',
  'test/properties/',
  ...['clients', 'cluster', 'doctor', 'replication', 'scripts', 'sentinel', 'topologies'].map(
    (name) => `test/stores/redis/${name}/`,
  ),
  '.cache/test/stores/redis/',
]
/** The test file for each Redisson version, in the order of `REDISSON_VERSIONS`. */
const INTEROP_FILES = ['redisson-4', 'redisson-3', 'redisson-3-18'].map(
  (name) => `test/compat/redisson/${name}.test.ts`,
)
const HAS_NODE_SQLITE = process.allowedNodeEnvironmentFlags.has('--experimental-sqlite')
/** The variables that make this Node use libsql for SQLite files. */
const USE_LIBSQL = HAS_NODE_SQLITE ? { NODE_OPTIONS: '--no-experimental-sqlite' } : {}

const [mode, ...rest] = process.argv.slice(2)
const isCi = process.env.HOLDFAST_CI === '1'
// In strict mode, a missing server fails the run. Strict mode applies in CI, and with --interop or --matrix,
// because those flags request specific servers.
const tally = new Tally({ strict: isCi || mode === '--interop' || mode === '--matrix' })
const stepTimes = new StepTimes()

function projectFlags(projects) {
  return projects.flatMap((name) => ['--project', name])
}

function runVitestStep(title, args, env = {}) {
  return runVitestLanes(title, [{ runs: [{ args, env }] }])
}

async function runVitestLanes(title, lanes) {
  console.log(`\n== ${title}`)
  const results = await stepTimes.time(title, () => runLanes(lanes))
  for (const record of results) countResults(record)
}

function countResults(record) {
  tally.add(record)
  for (const name of new Set(record.withoutServer.map(({ missing }) => missing)))
    reportTestsWithoutServer(
      record.withoutServer.filter(({ missing }) => missing === name),
      name,
    )
}

/** Reports the tests that did not run because a server, system or package is missing. */
function reportTestsWithoutServer(files, server) {
  const testCount = files.reduce((sum, file) => sum + file.tests, 0)
  const folders = new Set(files.map(({ file }) => topFolderOf(file)))
  const description = `${testCount} tests in ${files.length} files under ${[...folders].sort().join(', ')}`
  const note = server === 'redis-server' ? `To run them, ${HOW_TO_INSTALL}` : TEST_REQUIREMENTS[server]
  tally.leaveOut(`tests that need ${server}`, note ? `${description}\n    ${note}` : description, testCount)
}

/**
 * Returns the first two folders of a test file's path, such as `test/stores`. Ignores the `.cache` prefix of
 * generated files.
 */
function topFolderOf(file) {
  const segments = relative('.', file).split(/[\\/]/)
  return segments
    .filter((segment) => segment !== '.cache')
    .slice(0, 2)
    .join('/')
}

/**
 * Finds or downloads what a suite needs, and returns the result of `provide`.
 * If that fails, reports the suite as left out and returns undefined.
 */
async function tryProvide(suite, provide) {
  try {
    return await provide()
  } catch (error) {
    // The download functions throw a plain `Error` if a server is unavailable, and the suite is then left
    // out. A subclass such as `TypeError` indicates a bug in these tools, and fails the run.
    if (error.name === 'Error') tally.leaveOut(suite, error.message)
    else tally.addStep(`${suite}: ${error.stack}`, false)
    return undefined
  }
}

/** Returns the SQL and ZooKeeper servers that are available, each with its vitest project. */
async function provideStores() {
  const stores = []
  for (const server of SQL_SERVERS) {
    await tryProvide(`the tests on ${server.title}`, async () => {
      for (const name of server.needs) await ensureDatabase(name)
      stores.push(server)
    })
  }
  await tryProvide('the tests on ZooKeeper', async () => {
    await ensureZookeeper('3.8')
    stores.push({ title: 'ZooKeeper', project: 'zookeeper', shapes: ['zookeeper'] })
  })
  return stores
}

/** Returns the vitest arguments and environment variables that run the tests for `stores`. */
async function selectServerProjects(stores, hasReleases) {
  const env = {}
  // If ZooKeeper 3.9 cannot be downloaded, the tests for version 3.8 still run.
  if (stores.some(({ project }) => project === 'zookeeper')) {
    await ensureZookeeper('3.9').catch((error) => {
      console.log(error.message)
      env.HOLDFAST_MISSING = 'ZooKeeper 3.9'
    })
  }
  const args = projectFlags(stores.map(({ project }) => project))
  if (!hasReleases) env.HOLDFAST_MISSING_RELEASES = '1'
  return { args, env }
}

/** Downloads Bun and Deno, and returns the variable that makes vitest.config.ts omit an unavailable one. */
async function provideRuntimes() {
  const missing = []
  for (const name of ['bun', 'deno'])
    if ((await tryProvide(`the smoke test on ${name}`, () => ensureRuntime(name))) === undefined)
      missing.push(name)
  return { HOLDFAST_MISSING_RUNTIMES: missing.join(' ') }
}

async function unpackEarlierReleases() {
  return (await tryProvide('compatibility with the released commits', ensureRelease)) !== undefined
}

/** Builds the Java program for these versions of Redisson. Returns the vitest run, or undefined if it cannot run. */
async function provideInteropRun(versions) {
  const files = versions.map((version) => INTEROP_FILES[REDISSON_VERSIONS.indexOf(version)])
  const isBuilt = await tryProvide("the tests against Java's Redisson", () => {
    try {
      for (const version of versions) ensureRedissonPeer(version)
    } catch (error) {
      if (error instanceof PeerMissing) throw error
      console.log(error.message)
      tally.addStep('interop with Redisson: the Java program failed to build', false)
      return false
    }
    return true
  })
  return isBuilt ? { args: ['--project', 'interop', ...files], env: {} } : undefined
}

async function runInteropTests() {
  const run = await provideInteropRun(REDISSON_VERSIONS)
  if (run !== undefined)
    await runVitestStep(`interop with Redisson ${REDISSON_VERSIONS.join(', ')}`, run.args)
}

/** Runs the tests on each named server in turn, with every combination of lock type, client and topology. */
async function runMatrixTests(names) {
  process.env.HOLDFAST_MATRIX = 'full'
  process.env.HOLDFAST_SEED ??= 'random'
  for (const name of names) {
    const server = await tryProvide(`the tests on ${name}`, () => ensureServer(name))
    if (server === undefined) continue
    const env = { HOLDFAST_REDIS_SERVER: server }
    await runVitestStep(`${name} (${versionOf(server)})`, ['--project', 'holdfast', ...MATRIX_FOLDERS], env)
  }
}

/** Runs the repetitions that do not depend on the version of Redis. */
async function runOtherMatrixTests() {
  const projects = (await provideStores()).map(({ project }) => project)
  if (projects.includes('zookeeper')) await tryProvide('ZooKeeper 3.9', () => ensureZookeeper('3.9'))
  const filters = ['/contract', '/starvation.', '/histories.', '/demo.']
  await runVitestStep('complete suites on the other stores', [...projectFlags(projects), ...filters])
  if (await unpackEarlierReleases())
    await runVitestStep('the contracts of the releases on Redis', ['--project', 'all-releases', '/redis-'])
  const otherSqlite = HAS_NODE_SQLITE ? USE_LIBSQL : await provideNode24()
  await runVitestStep('SQLite with its other library', projectFlags(['sqlite']), otherSqlite)
  await runVitestStep('the package and the CLI', projectFlags(PROGRAM_PROJECTS), await provideRuntimes())
}

async function runQuickTests() {
  await runVitestStep('quick run', projectFlags([...LIBRARY_PROJECTS, ...PROGRAM_PROJECTS]), {
    HOLDFAST_TESTS: 'quick',
  })
  if (!isCi) tally.leaveOut('the slower tests', 'npm run test:full')
}

/** Returns the variables that run vitest on Node 24, unless this Node is as new. */
async function provideNode24() {
  if (Number.parseInt(process.versions.node) >= 24) return {}
  const node = await tryProvide('the tests on Node 24', () => ensureRuntime('node24'))
  return node === undefined ? {} : { HOLDFAST_TEST_NODE: node }
}

/**
 * Runs the tests in three lanes of about equal length. Tests of one kind tend to wait or to compute at the same
 * time, so a single lane would leave the processor idle for minutes.
 *
 * Most tests run on Node 24, where they need a quarter less processor time. The others use this Node.
 */
async function runFullTests(stores) {
  const hasReleases = await unpackEarlierReleases()
  const node24 = { ...(await provideNode24()), NODE_COMPILE_CACHE: resolve('.cache/compiled') }
  const servers = await selectServerProjects(stores, hasReleases)
  const libraryLane = [{ args: [...projectFlags(['holdfast']), FULL_ONLY_FILTER], env: node24 }]
  const serverLane = [
    { args: [...servers.args, ...projectFlags(['sqlite'])], env: { ...servers.env, ...node24 } },
  ]
  const programLane = [
    { args: [...projectFlags(['cli']), FULL_ONLY_FILTER], env: node24 },
    hasReleases ? { args: projectFlags(['releases']), env: node24 } : undefined,
    { args: [...projectFlags(['package']), FULL_ONLY_FILTER], env: await provideRuntimes() },
    await provideInteropRun(REDISSON_VERSIONS.slice(0, 1)),
    {
      args: [...projectFlags(['sqlite']), FULL_ONLY_FILTER],
      env: { ...USE_LIBSQL, HOLDFAST_TESTS: 'other-sqlite' },
    },
  ]
  // All lanes use the built package, so none may rebuild it.
  await runNode(['tools/build/build.mjs', '--if-stale'])
  // More workers on two cores would delay replies beyond the leases of the tests on real time.
  await runVitestLanes('full run', [
    { workers: 2, runs: libraryLane },
    { workers: 2, runs: serverLane },
    { workers: 1, runs: programLane.filter((run) => run !== undefined) },
  ])
  for (const [suite, command] of Object.entries(RUN_SEPARATELY)) tally.leaveOut(suite, command)
}

/** Runs the short form of the safety run in safety/, and counts its result as one test. */
async function runSafetyStep(title, args) {
  console.log(`\n== ${title}`)
  const code = await stepTimes.time(title, () =>
    runNode(['--import', 'tsx', 'safety/run.ts', '--short', ...args]),
  )
  tally.addStep(title, code === 0)
}

/** The databases and ZooKeeper run one at a time, because together their replies take longer than a lease. */
async function runSafetySteps(stores) {
  const shapes = stores.flatMap((store) => store.shapes)
  if (await tryProvide('the safety run on SQLite', () => ensureRuntime('node24'))) shapes.push('sqlite')
  const shapeFlags = shapes.flatMap((shape) => ['--shape', shape])
  if (shapes.length > 0) await runSafetyStep('safety run on the other stores, short form', shapeFlags)
  await runSafetyStep('safety run on Redis, short form', ['--at-once', '2'])
}

/**
 * Measures coverage. By default, runs only the projects that load src/ in the test process, because V8 does
 * not measure child processes.
 */
async function runCoverage(vitestArgs) {
  if (vitestArgs.length > 0) return runVitestStep('coverage', ['--coverage.enabled', ...vitestArgs])
  const { args, env } = await selectServerProjects(await provideStores(), await unpackEarlierReleases())
  return runVitestStep('coverage', ['--coverage.enabled', ...projectFlags(LIBRARY_PROJECTS), ...args], env)
}

const unexpectedArgs = rest.filter(
  (arg) => mode !== '--full' || !['--no-safety', '--only-safety'].includes(arg),
)
if ((mode === '--full' || mode === '--interop') && unexpectedArgs.length > 0) {
  console.error(`${mode} takes no test filter. To select tests, run: npm test -- ${unexpectedArgs.join(' ')}`)
  process.exit(2)
}
// vitest.config.ts omits these files.
for (const { name, reason, files } of findUnmetRequirements())
  tally.leaveOut(`tests that need ${name}`, `${files.join(', ')}\n    ${reason}`)
switch (mode) {
  case undefined:
    await runQuickTests()
    break
  case '--full': {
    const stores = await provideStores()
    // The safety runs come first, because the static checks of .ci/run use the processor time that they leave.
    if (!rest.includes('--no-safety')) await runSafetySteps(stores)
    if (!rest.includes('--only-safety')) await runFullTests(stores)
    break
  }
  case '--coverage':
    await runCoverage(rest)
    break
  case '--interop':
    process.env.HOLDFAST_INTEROP = 'full'
    await runInteropTests()
    break
  case '--matrix':
    await runMatrixTests(rest.length === 0 ? SERVER_NAMES : rest)
    if (rest.length === 0) await runOtherMatrixTests()
    break
  default:
    await runVitestStep('selected tests', [mode, ...rest])
}
printSummary([...stepTimes.summary(), ...tally.summary()])
if (!tally.isGreen) process.exitCode = 1
