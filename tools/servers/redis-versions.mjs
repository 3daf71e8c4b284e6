// Finds servers of other versions than the usual one, or brings them into the cache folder, each with its own C library.
// `node tools/servers/redis-versions.mjs [name …]` brings all, or those named, and says which could not be had.
import { spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bring, cached, checkRuns, isExecutable, writeLoaderWrapper } from './debian.mjs'

const REDIS = { packages: ['redis-server', 'redis-tools'], program: 'redis-server' }
const VALKEY = { packages: ['valkey-server', 'valkey-tools'], program: 'valkey-server' }

/** Where Debian has them. The pattern is that of the version that such a program says it has. */
const SERVERS = {
  'redis-7.0': { ...REDIS, suites: ['bookworm'], version: /^7\.0\./ },
  'redis-8.0': { ...REDIS, suites: ['trixie'], version: /^8\.0\./ },
  'redis-8.6': { ...REDIS, suites: ['experimental', 'sid'], version: /^8\.([6-9]|\d\d)\./ },
  'valkey-8.0': { ...VALKEY, suites: ['bookworm-backports', 'bookworm'], version: /^8\.0\./ },
  'valkey-8.1': { ...VALKEY, suites: ['trixie'], version: /^8\.1\./ },
  'valkey-9': { ...VALKEY, suites: ['forky'], version: /^9\./ },
}

export const SERVER_NAMES = Object.keys(SERVERS)

/** The path of a program by the name of its version, if it was brought before. */
export function findServer(name, env = process.env) {
  const path = pathOf(name, env)
  return isExecutable(path) ? path : undefined
}

export async function ensureServer(name, env = process.env) {
  const path = pathOf(name, env)
  if (isExecutable(path)) return path
  const { packages, suites, program, version } = SERVERS[name]
  const messages = { what: name, advice: 'tests with it are left out' }
  const finish = (folder) => {
    writeLoaderWrapper(folder, `usr/bin/${program}`)
    const server = join(folder, program)
    checkRuns(server, { ...messages, pattern: /v=\d/ })
    const found = versionOf(server)
    if (!version.test(found)) throw new Error(`Debian's ${suites[0]} has ${program} ${found} and no ${name}`)
  }
  const isWhole = () => isExecutable(path)
  await bring({ ...messages, packages, suites, target: dirname(path), finish, isWhole })
  return path
}

/** The version that a server's program says it has. */
export function versionOf(path) {
  const { stdout } = spawnSync(path, ['--version'], { encoding: 'utf8' })
  return /v=(\S+)/.exec(stdout ?? '')?.[1] ?? 'of unknown version'
}

function pathOf(name, env) {
  if (!Object.hasOwn(SERVERS, name)) throw new Error(`${name} is none of ${SERVER_NAMES.join(', ')}`)
  return join(cached(name, env), SERVERS[name].program)
}

async function main(names) {
  const missing = []
  for (const name of names.length === 0 ? SERVER_NAMES : names) {
    try {
      const path = await ensureServer(name)
      console.log(`${name.padEnd(11)} ${versionOf(path).padEnd(7)} ${path}`)
    } catch (error) {
      missing.push(name)
      console.log(`${name.padEnd(11)} MISSING ${error.message}`)
    }
  }
  if (missing.length === 0) return
  console.error(`\nnot to be had here: ${missing.join(', ')}`)
  process.exitCode = 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
