// Finds redis-server, or downloads it into the cache folder without installing anything. Needs only Node.js
// built-ins, and apt for the download.
import { spawnSync } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { downloadPackages, cached, checkRuns, isExecutable, pathFolders, writeWrapper } from './debian.mjs'

// redis-tools contains the executable, and redis-server a symlink to it.
const PACKAGES = ['redis-server', 'redis-tools']
const SYSTEM_BIN_FOLDERS = ['/usr/local/bin', '/usr/bin']
/** Matches the `--version` output of Redis 7.0 or newer, and of Valkey. */
const SUPPORTED_VERSION = /v=([7-9]|\d\d+)\./

/**
 * Installation advice for error messages about a missing Redis server. It starts in lower case because it is
 * appended to a sentence.
 */
export const HOW_TO_INSTALL =
  'install Redis 7.0 or newer (sudo apt install redis-server, brew install redis), or set HOLDFAST_REDIS_SERVER=path'
const ERROR_CONTEXT = { displayName: 'redis-server', advice: HOW_TO_INSTALL }

/**
 * Returns the path of redis-server, or undefined if it is not on this machine.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {string | undefined}
 */
export function findRedisServer(env = process.env) {
  return env.HOLDFAST_REDIS_SERVER ? resolve(env.HOLDFAST_REDIS_SERVER) : installedServers(env)[0]
}

/**
 * Resolves to the path of redis-server, downloading it if no supported version is installed. Rejects with a
 * one-line message.
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensureRedisServer(env = process.env) {
  if (env.HOLDFAST_MISSING === 'redis-server') throw new Error(`no redis-server here: ${HOW_TO_INSTALL}`)
  if (!env.HOLDFAST_REDIS_SERVER)
    return installedServers(env).find(isSupported) ?? download(getCachedServerPath(env))
  const configuredPath = resolve(env.HOLDFAST_REDIS_SERVER)
  if (isExecutable(configuredPath)) return configuredPath
  throw new Error(`HOLDFAST_REDIS_SERVER=${configuredPath} is not an executable file; ${HOW_TO_INSTALL}`)
}

function installedServers(env) {
  const folders = [...pathFolders(env), ...SYSTEM_BIN_FOLDERS]
  return [...folders.map((folder) => join(folder, 'redis-server')), getCachedServerPath(env)].filter(
    isExecutable,
  )
}

function isSupported(server) {
  return SUPPORTED_VERSION.test(spawnSync(server, ['--version'], { encoding: 'utf8' }).stdout ?? '')
}

function getCachedServerPath(env) {
  return join(cached('redis-server', env), 'redis-server')
}

async function download(server) {
  console.error(`holdfast: found no Redis 7.0 or newer; trying to download it into ${dirname(server)} …`)
  const prepareStagingFolder = (folder) => {
    writeWrapper(folder, 'usr/bin/redis-server')
    checkRuns(join(folder, 'redis-server'), { ...ERROR_CONTEXT, pattern: SUPPORTED_VERSION })
  }
  const isComplete = () => isSupported(server)
  await downloadPackages({
    ...ERROR_CONTEXT,
    packages: PACKAGES,
    target: dirname(server),
    finish: prepareStagingFolder,
    isComplete,
  })
  return server
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  try {
    console.log(await ensureRedisServer())
  } catch (error) {
    console.error(error.message)
    process.exitCode = 1
  }
}
