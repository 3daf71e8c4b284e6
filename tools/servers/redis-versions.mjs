// Finds specific versions of Redis and Valkey, or downloads them into the cache folder, each with its own C
// library. `node tools/servers/redis-versions.mjs [name …]` downloads the named versions, or all.
import { spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { downloadPackages, cached, checkRuns, isExecutable, writeLoaderWrapper } from './debian.mjs'

const REDIS = { packages: ['redis-server', 'redis-tools'], program: 'redis-server' }
const VALKEY = { packages: ['valkey-server', 'valkey-tools'], program: 'valkey-server' }

/** For each server: the Debian suites that provide it, and a pattern that its version must match. */
const SERVERS = {
  'redis-7.0': { ...REDIS, suites: ['bookworm'], version: /^7\.0\./ },
  'redis-8.0': { ...REDIS, suites: ['trixie'], version: /^8\.0\./ },
  'redis-8.6': { ...REDIS, suites: ['experimental', 'sid'], version: /^8\.([6-9]|\d\d)\./ },
  'valkey-8.0': { ...VALKEY, suites: ['bookworm-backports', 'bookworm'], version: /^8\.0\./ },
  'valkey-8.1': { ...VALKEY, suites: ['trixie'], version: /^8\.1\./ },
  'valkey-9': { ...VALKEY, suites: ['forky'], version: /^9\./ },
}

/** @typedef {keyof typeof SERVERS} ServerName */

export const SERVER_NAMES = /** @type {readonly ServerName[]} */ (Object.keys(SERVERS))

/**
 * Returns the path of a server in the cache folder, or undefined if it has not been downloaded.
 * @param {ServerName} name
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {string | undefined}
 */
export function findServer(name, env = process.env) {
  const path = getCachedServerPath(name, env)
  return isExecutable(path) ? path : undefined
}

/**
 * Like {@link findServer}, but downloads a missing server. Rejects with a one-line message.
 * @param {ServerName} name
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensureServer(name, env = process.env) {
  const path = getCachedServerPath(name, env)
  if (isExecutable(path)) return path
  const { packages, suites, program, version } = SERVERS[name]
  const errorContext = { displayName: name, advice: 'tests that need it are skipped' }
  const prepareStagingFolder = (folder) => {
    writeLoaderWrapper(folder, `usr/bin/${program}`)
    const serverPath = join(folder, program)
    checkRuns(serverPath, { ...errorContext, pattern: /v=\d/ })
    const actualVersion = versionOf(serverPath)
    if (!version.test(actualVersion))
      throw new Error(`Debian ${suites[0]} provides ${program} ${actualVersion}, not ${name}`)
  }
  const isComplete = () => isExecutable(path)
  await downloadPackages({
    ...errorContext,
    packages,
    suites,
    target: dirname(path),
    finish: prepareStagingFolder,
    isComplete,
  })
  return path
}

/**
 * Returns the version that a server's executable reports.
 * @param {string} path
 * @returns {string}
 */
export function versionOf(path) {
  const { stdout } = spawnSync(path, ['--version'], { encoding: 'utf8' })
  return /v=(\S+)/.exec(stdout ?? '')?.[1] ?? 'of unknown version'
}

function getCachedServerPath(name, env) {
  if (!Object.hasOwn(SERVERS, name))
    throw new Error(`unknown server ${name}; choose from ${SERVER_NAMES.join(', ')}`)
  return join(cached(name, env), SERVERS[name].program)
}

async function main(names) {
  const missingNames = []
  for (const name of names.length === 0 ? SERVER_NAMES : names) {
    try {
      const path = await ensureServer(name)
      console.log(`${name.padEnd(11)} ${versionOf(path).padEnd(7)} ${path}`)
    } catch (error) {
      missingNames.push(name)
      console.log(`${name.padEnd(11)} MISSING ${error.message}`)
    }
  }
  if (missingNames.length === 0) return
  console.error(`\ncould not be downloaded: ${missingNames.join(', ')}`)
  process.exitCode = 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
