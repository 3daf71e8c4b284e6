// Finds database servers, or downloads them into the cache folder. Installs nothing, starts no service and
// needs no root access. `node tools/servers/databases.mjs [name …]` downloads the named versions, or all.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, renameSync, rmSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { downloadPackages, cached, checkRuns, isExecutable, pathFolders, wrapInPlace } from './debian.mjs'
import { ensurePostgres, findPostgres } from './postgres.mjs'

/** `defaultVersion` is downloaded if no version is requested and none is installed. */
const KINDS = {
  postgres: { programs: ['postgres', 'initdb'], find: findPostgres, ensure: ensurePostgres },
  mariadb: { programs: ['mariadbd'], variable: 'HOLDFAST_MARIADB', defaultVersion: 'mariadb-10.11' },
  mysql: { programs: ['mysqld'], variable: 'HOLDFAST_MYSQL', defaultVersion: 'mysql-9' },
  pgbouncer: { programs: ['pgbouncer'], variable: 'HOLDFAST_PGBOUNCER', defaultVersion: 'pgbouncer-1' },
}

/**
 * For each version: a pattern for its `--version` output, and its download sources in order of preference.
 */
const VERSIONS = {
  'postgres-15': { versionPattern: /\) 15\./, sources: [debianPostgres(15, 'bookworm')] },
  'postgres-17': { versionPattern: /\) 17\./, sources: [debianPostgres(17, 'trixie')] },
  'postgres-18': { versionPattern: /\) 18\./, sources: [debianPostgres(18, 'forky')] },
  'mariadb-10.11': { versionPattern: /Ver 10\.11\./, sources: [debian('mariadb-server-core', 'bookworm')] },
  'mariadb-11.8': { versionPattern: /Ver 11\.8\./, sources: [debian('mariadb-server-core', 'trixie')] },
  'mysql-8.0': { versionPattern: /Ver 8\.0\./, sources: [conda('mysql-server=8.0')] },
  'mysql-8.4': { versionPattern: /Ver 8\.4\./, sources: [conda('mysql-server=8.4')] },
  'mysql-9': {
    versionPattern: /Ver 9\./,
    sources: [debian('mysql-server-core', 'sid'), conda('mysql-server=9')],
  },
  'pgbouncer-1': { versionPattern: /PgBouncer 1\./, sources: [debian('pgbouncer', 'trixie')] },
}

/**
 * The names of all versions, such as `mysql-8.4`.
 * @type {readonly string[]}
 */
export const DATABASE_NAMES = Object.keys(VERSIONS)

function debian(name, suite, folder = 'usr/sbin') {
  return { suites: [suite], packages: [name], folder: `root/${folder}`, download: fromDebian }
}

function debianPostgres(version, suite) {
  return debian(`postgresql-${version}`, suite, `usr/lib/postgresql/${version}/bin`)
}

function conda(spec) {
  return { spec, folder: 'bin', download: fromConda }
}

/**
 * Returns the folder of a database's executables, or undefined if they are not on this machine.
 *
 * For `postgres`, `mysql`, `mariadb` and `pgbouncer`, tries the environment variable, then the PATH, then the
 * default version in the cache folder. For a specific version, tries only the cache folder.
 * @param {string} name
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {string | undefined}
 */
export function findDatabase(name, env = process.env) {
  if (!Object.hasOwn(KINDS, name)) return findVersion(name, env)
  const { find, programs, variable, defaultVersion } = KINDS[name]
  if (find !== undefined) return find(env)
  if (env[variable]) return resolve(env[variable])
  // /usr/sbin is rarely on the PATH of users other than root.
  const folders = [...pathFolders(env), '/usr/sbin']
  return folders.find((folder) => hasPrograms(folder, programs)) ?? findVersion(defaultVersion, env)
}

/**
 * Like {@link findDatabase}, but downloads a missing database. Rejects with a one-line message.
 * @param {string} name
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {Promise<string>}
 */
export async function ensureDatabase(name, env = process.env) {
  if (!Object.hasOwn(KINDS, name)) return ensureVersion(name, env)
  const { ensure, programs, variable, defaultVersion } = KINDS[name]
  if (ensure !== undefined) return ensure(env)
  const found = findDatabase(name, env)
  if (found === undefined) return ensureVersion(defaultVersion, env)
  if (hasPrograms(found, programs)) return found
  throw new Error(
    `${variable}=${found} has no ${programs.join(' and ')}; set it to the folder that contains the server`,
  )
}

/** Whether `folder` contains all `programs`. A `mysqld` that is a symlink to MariaDB does not count. */
function hasPrograms(folder, programs) {
  return programs.every((program) => {
    const path = join(folder, program)
    return isExecutable(path) && !(program === 'mysqld' && /^mariadbd/.test(basename(realpathSync(path))))
  })
}

function findVersion(name, env) {
  const { programs, sources, target } = downloadRequest(name, env)
  return sources.map(({ folder }) => join(target, folder)).find((folder) => hasPrograms(folder, programs))
}

async function ensureVersion(name, env) {
  const found = findVersion(name, env)
  if (found !== undefined) return found
  const request = downloadRequest(name, env)
  const reasons = []
  for (const source of request.sources) {
    try {
      await source.download(source, request)
      return join(request.target, source.folder)
    } catch (error) {
      if (error.name !== 'Error') throw error
      reasons.push(error.message)
    }
  }
  throw new Error(reasons.join('; '))
}

function downloadRequest(name, env) {
  if (!Object.hasOwn(VERSIONS, name))
    throw new Error(`unknown database ${name}; choose from ${DATABASE_NAMES.join(', ')}`)
  const [kind] = name.split('-')
  const { programs, variable = 'HOLDFAST_POSTGRES' } = KINDS[kind]
  const advice = `set ${variable}=folder of ${programs.join(' and ')}`
  return { ...VERSIONS[name], programs, displayName: name, advice, target: cached(name, env), env }
}

async function fromDebian(
  { packages, suites, folder },
  { programs, versionPattern, target, displayName, advice },
) {
  const finish = (ready) => {
    deleteUnusedFiles(join(ready, 'root'))
    for (const program of programs) wrapInPlace(ready, join(folder, program).slice('root/'.length))
    checkRuns(join(ready, folder, programs[0]), { displayName, advice, pattern: versionPattern })
  }
  const isComplete = () => hasPrograms(join(target, folder), programs)
  await downloadPackages({ displayName, advice, packages, suites, target, finish, isComplete })
}

/** Deletes files that the server does not need: the JIT compiler, documentation and install-time tools. */
function deleteUnusedFiles(root) {
  const unused = /(^|\/)(libLLVM[^/]*|perl[^/]*|systemd|share\/(doc|man|locale|i18n))$/
  for (const entry of readdirSync(root, { recursive: true })) {
    if (unused.test(entry)) rmSync(join(root, entry), { recursive: true, force: true })
  }
}

/** Downloads a package from conda-forge. Needs micromamba on the PATH. */
async function fromConda({ spec, folder }, { programs, versionPattern, target, displayName, advice, env }) {
  const micromamba = pathFolders(env).map((path) => join(path, 'micromamba'))
  const command = micromamba.find(isExecutable)
  if (command === undefined)
    throw new Error(`no ${displayName} found, and no micromamba to download it: ${advice}`)
  mkdirSync(dirname(target), { recursive: true })
  const work = mkdtempSync(join(dirname(target), '.unpack-'))
  try {
    const ready = join(work, 'ready')
    const prefixes = ['--root-prefix', join(work, 'mamba'), '--prefix', ready]
    const from = ['--override-channels', '--channel', 'conda-forge', spec]
    const { status, stderr } = spawnSync(command, ['create', '--yes', '--quiet', ...prefixes, ...from], {
      encoding: 'utf8',
    })
    const cause = String(stderr).trim().split('\n')[0]
    if (status !== 0) throw new Error(`no ${displayName} found, and micromamba failed (${cause}): ${advice}`)
    checkRuns(join(ready, folder, programs[0]), { displayName, advice, pattern: versionPattern })
    rmSync(target, { recursive: true, force: true })
    renameSync(ready, target)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

async function main(names) {
  const missing = []
  for (const name of names.length === 0 ? DATABASE_NAMES : names) {
    try {
      console.log(`${name.padEnd(13)} ${await ensureDatabase(name)}`)
    } catch (error) {
      missing.push(name)
      console.log(`${name.padEnd(13)} MISSING ${error.message}`)
    }
  }
  if (missing.length === 0) return
  console.error(`\ncould not be downloaded: ${missing.join(', ')}`)
  process.exitCode = 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
