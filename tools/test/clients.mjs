// Runs the contract and adapter tests against each supported major version of the Redis client libraries,
// using both its oldest and its newest release. To run only one of the two, use
// `npm run test:clients -- oldest` or `-- newest`. `-- sqlite` runs only the SQLite tests on better-sqlite3 12
// and 13, of which 12 needs a compiler. The clients are installed into the cache folder.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tsImport } from 'tsx/esm/api'
import { ensureBetterSqlite3 } from '../servers/better-sqlite3.mjs'
import { cached } from '../servers/debian.mjs'
import { ensureRuntime } from '../servers/runtimes.mjs'
import { Tally } from './tally.mjs'
import { runVitest } from './vitest.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const { TESTED_VERSIONS, testedRangeOf } = await tsImport('../../src/util/client-library.ts', import.meta.url)
const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** The client names, as used in test/contract/bindings.ts. */
const CLIENTS = ['ioredis5', 'ioredis6', 'node-redis5', 'node-redis6', 'glide']
const listSuiteFileFilters = (suite) => CLIENTS.map((client) => `test/stores/redis/${client}/${suite}.`)
const COMMON_FILES = [
  'contract.',
  ...listSuiteFileFilters('adapter'),
  'test/contract/related-clients.',
  'test/stores/redis/clients/node-redis-options.',
  'test/stores/redis/clients/node-redis-pool.',
  'test/stores/redis/clients/node-redis-sentinel.',
]
/**
 * The test files to run with the oldest and with the newest release of each Redis client library. The oldest
 * releases get fewer tests, because they lack methods that the other tests call.
 */
const TEST_FILES_BY_CLIENT_RELEASE = {
  oldest: [...COMMON_FILES, 'test/stores/redis/clients/connecting.'],
  newest: [...COMMON_FILES, ...listSuiteFileFilters('no-connection'), 'test/stores/redis/clients/'],
}
const CLIENT_RELEASE_CHOICES = Object.keys(TEST_FILES_BY_CLIENT_RELEASE)
const CHOICES = [...CLIENT_RELEASE_CHOICES, 'sqlite']
const SQLITE_FILES = ['/contract-1.', '/store.', '/bad-files.', '/dead-holders.', '/processes.']
/** The Redis tests do not load these. */
const SQLITE_PACKAGES = ['libsql', 'better-sqlite3']
const GLIDE = '@valkey/valkey-glide'

function runNpm(args, cwd = root) {
  return execFileSync('npm', args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })
}

function parseMajorVersion(version) {
  return Number(/\d+/.exec(version)?.[0])
}

/** Returns the stable releases within the tested range, sorted and grouped by major version. */
function fetchSupportedReleases(name) {
  const publishedVersions = JSON.parse(
    runNpm(['view', `${name}@${testedRangeOf(name)}`, 'version', '--json']),
  )
  const versionsByMajor = new Map()
  const releases = [publishedVersions].flat().filter((version) => !version.includes('-'))
  for (const version of releases.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))) {
    const major = parseMajorVersion(version)
    versionsByMajor.set(major, [...(versionsByMajor.get(major) ?? []), version])
  }
  return versionsByMajor
}

/** Returns the name by which tests import a major version: the package name, or an alias such as `ioredis5`. */
function importNameOf(name, major) {
  return parseMajorVersion(devDependencies[name]) === major ? name : `${name}${String(major)}`
}

/** Installs a release unless it is cached, and returns its folder. */
function install(name, version) {
  const target = cached(`clients/${name.replace('/', '-')}-${version}`, process.env)
  const folder = join(target, 'node_modules', name)
  if (existsSync(folder)) return folder
  mkdirSync(dirname(target), { recursive: true })
  const tempFolder = mkdtempSync(join(dirname(target), '.install-'))
  try {
    writeFileSync(join(tempFolder, 'package.json'), '{ "private": true }\n')
    runNpm(['install', `${name}@${version}`, '--no-audit', '--no-fund', '--loglevel=error'], tempFolder)
    rmSync(target, { recursive: true, force: true })
    renameSync(tempFolder, target)
  } finally {
    rmSync(tempFolder, { recursive: true, force: true })
  }
  return folder
}

/** Installs the oldest or newest release of each client library. Returns the folders by import name. */
function installClients(oldestOrNewest) {
  const folders = {}
  for (const name of Object.keys(TESTED_VERSIONS).filter((peer) => !SQLITE_PACKAGES.includes(peer))) {
    for (const [major, versions] of fetchSupportedReleases(name)) {
      const version = oldestOrNewest === 'oldest' ? versions[0] : versions.at(-1)
      folders[importNameOf(name, major)] = install(name, version)
      console.log(`${name} ${version}`)
    }
  }
  return folders
}

/** Returns vitest arguments that skip what old releases cannot do. docs/clients.md has these limits. */
function argsToSkipUnsupported(folders) {
  const require = createRequire(import.meta.url)
  const titles = []
  // These releases accept no custom CA certificate, and always send INFO, which the restricted user may not run.
  if (require(folders[GLIDE]).NodeDiscoveryMode === undefined) {
    tally.leaveOut('valkey-glide with TLS and a restricted user', 'its oldest release supports neither')
    titles.push('secure topology with valkey-glide')
  }
  if (require(folders.redis5).createClientPool === undefined) {
    tally.leaveOut('the pool of the oldest node-redis 5', 'it is faulty before 5.9, which the gate uses')
    titles.push('.*node-redis 5 pool')
  }
  return titles.length === 0 ? [] : ['-t', `^(?!${titles.join('|')})`]
}

/** Runs the SQLite tests with node:sqlite hidden, so that Holdfast finds better-sqlite3 through `NODE_PATH`. */
async function testBetterSqlite3(major) {
  console.log(`\n== better-sqlite3 ${major}`)
  const hasBuiltin = major === 13 || process.allowedNodeEnvironmentFlags.has('--experimental-sqlite')
  const env = {
    HOLDFAST_TEST_NODE: major === 13 ? await ensureRuntime('node24') : process.execPath,
    HOLDFAST_SQLITE_LIBRARY: 'better-sqlite3',
    NODE_PATH: dirname(await ensureBetterSqlite3(major)),
    NODE_OPTIONS: hasBuiltin ? '--no-experimental-sqlite' : '',
  }
  tally.add(await runVitest(['--project', 'sqlite', ...SQLITE_FILES], env))
}

const [choice] = process.argv.slice(2)
if (choice !== undefined && !CHOICES.includes(choice)) {
  console.error(`usage: npm run test:clients -- [${CHOICES.join(' | ')}]`)
  process.exit(2)
}
const tally = new Tally()
const isChosen = (name) => choice === undefined || choice === name
if (isChosen('sqlite')) for (const major of [12, 13]) await testBetterSqlite3(major)
for (const age of CLIENT_RELEASE_CHOICES.filter(isChosen)) {
  console.log(`\n== the ${age} releases`)
  const folders = installClients(age)
  const args = [
    '--project',
    'holdfast',
    ...TEST_FILES_BY_CLIENT_RELEASE[age],
    ...argsToSkipUnsupported(folders),
  ]
  tally.add(await runVitest(args, { HOLDFAST_CLIENTS: JSON.stringify(folders) }))
}
console.log(`\n${tally.summary().join('\n')}`)
if (!tally.isGreen) process.exitCode = 1
