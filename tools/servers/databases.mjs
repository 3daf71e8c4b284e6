// Finds database servers, or downloads them into the cache folder. Installs nothing, starts no service and
// needs no root access. `node tools/servers/databases.mjs [name …]` downloads the named versions, or all.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, renameSync, rmSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { downloadPackages, cached, checkRuns, isExecutable, pathFolders, wrapInPlace } from './debian.mjs'
import { ensurePostgres, findPostgres } from './postgres.mjs'

/**
 * How to find each kind of database. `defaultVersion` is downloaded if no version is requested and none is
 * installed.
 */
const DATABASE_KINDS = {
  postgres: { programs: ['postgres', 'initdb'], find: findPostgres, ensure: ensurePostgres },
  mariadb: { programs: ['mariadbd'], variable: 'HOLDFAST_MARIADB', defaultVersion: 'mariadb-10.11' },
  mysql: { programs: ['mysqld'], variable: 'HOLDFAST_MYSQL', defaultVersion: 'mysql-9' },
  pgbouncer: { programs: ['pgbouncer'], variable: 'HOLDFAST_PGBOUNCER', defaultVersion: 'pgbouncer-1' },
  pgpool: { programs: ['pgpool'], variable: 'HOLDFAST_PGPOOL', defaultVersion: 'pgpool-4.3' },
}

/**
 * For each version: a pattern for its `--version` output, and its download sources in order of preference.
 */
const VERSIONS = {
  'postgres-15': { versionPattern: /\) 15\./, sources: [debianPostgresSource(15, 'bookworm')] },
  'postgres-17': { versionPattern: /\) 17\./, sources: [debianPostgresSource(17, 'trixie')] },
  'postgres-18': { versionPattern: /\) 18\./, sources: [debianPostgresSource(18, 'forky')] },
  'mariadb-10.11': {
    versionPattern: /Ver 10\.11\./,
    sources: [debianSource('mariadb-server-core', 'bookworm')],
  },
  'mariadb-11.8': { versionPattern: /Ver 11\.8\./, sources: [debianSource('mariadb-server-core', 'trixie')] },
  'mysql-8.0': { versionPattern: /Ver 8\.0\./, sources: [condaSource('mysql-server=8.0')] },
  'mysql-8.4': { versionPattern: /Ver 8\.4\./, sources: [condaSource('mysql-server=8.4')] },
  'mysql-9': {
    versionPattern: /Ver 9\./,
    sources: [
      debianSource('mysql-server-core', 'sid'),
      condaSource('mysql-server=9'),
      // No stable Debian has MySQL. Once sid has a later version, a machine without micromamba tests that one.
      { ...debianSource('mysql-server-core', 'sid'), versionPattern: /Ver \d/ },
    ],
  },
  'pgbouncer-1': { versionPattern: /PgBouncer 1\./, sources: [debianSource('pgbouncer', 'trixie')] },
  'pgpool-4.3': { versionPattern: /version 4\.3\./, sources: [debianSource('pgpool2', 'bookworm')] },
}

/**
 * The names of all versions, such as `mysql-8.4`.
 * @type {readonly string[]}
 */
export const DATABASE_NAMES = Object.keys(VERSIONS)

function debianSource(name, suite, folder = 'usr/sbin') {
  return { suites: [suite], packages: [name], folder: `root/${folder}`, download: downloadFromDebian }
}

function debianPostgresSource(version, suite) {
  return debianSource(`postgresql-${version}`, suite, `usr/lib/postgresql/${version}/bin`)
}

function condaSource(spec) {
  return { spec, folder: 'bin', download: downloadFromConda }
}

/**
 * Returns the folder of a database's executables, or undefined if they are not on this machine.
 *
 * For a name without a version, such as `mysql`, tries the environment variable, then the PATH, then the
 * default version in the cache folder. For a specific version, tries only the cache folder.
 * @param {string} name
 * @param {NodeJS.ProcessEnv} [env]
 * @returns {string | undefined}
 */
export function findDatabase(name, env = process.env) {
  if (!Object.hasOwn(DATABASE_KINDS, name)) return findVersion(name, env)
  const { find, programs, variable, defaultVersion } = DATABASE_KINDS[name]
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
  if (!Object.hasOwn(DATABASE_KINDS, name)) return ensureVersion(name, env)
  const { ensure, programs, variable, defaultVersion } = DATABASE_KINDS[name]
  if (ensure !== undefined) return ensure(env)
  const programFolder = findDatabase(name, env)
  if (programFolder === undefined) return ensureVersion(defaultVersion, env)
  if (hasPrograms(programFolder, programs)) return programFolder
  throw new Error(
    `${variable}=${programFolder} has no ${programs.join(' and ')}; set it to the folder that contains the server`,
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
  const { programs, sources, target } = createDownloadRequest(name, env)
  return sources.map(({ folder }) => join(target, folder)).find((folder) => hasPrograms(folder, programs))
}

async function ensureVersion(name, env) {
  const programFolder = findVersion(name, env)
  if (programFolder !== undefined) return programFolder
  const request = createDownloadRequest(name, env)
  const failureReasons = new Set()
  for (const source of request.sources) {
    try {
      const { versionPattern = request.versionPattern } = source
      await source.download(source, { ...request, versionPattern })
      return join(request.target, source.folder)
    } catch (error) {
      if (error.name !== 'Error') throw error
      failureReasons.add(error.message)
    }
  }
  throw new Error([...failureReasons].join('; '))
}

function createDownloadRequest(name, env) {
  if (!Object.hasOwn(VERSIONS, name))
    throw new Error(`unknown database ${name}; choose from ${DATABASE_NAMES.join(', ')}`)
  const [kind] = name.split('-')
  const { programs, variable = 'HOLDFAST_POSTGRES' } = DATABASE_KINDS[kind]
  const advice = `set ${variable}=folder of ${programs.join(' and ')}`
  return { ...VERSIONS[name], programs, displayName: name, advice, target: cached(name, env), env }
}

async function downloadFromDebian(
  { packages, suites, folder },
  { programs, versionPattern, target, displayName, advice },
) {
  const prepareStagingFolder = (stagingFolder) => {
    deleteUnusedFiles(join(stagingFolder, 'root'))
    for (const program of programs) wrapInPlace(stagingFolder, join(folder, program).slice('root/'.length))
    checkRuns(join(stagingFolder, folder, programs[0]), { displayName, advice, pattern: versionPattern })
  }
  const isComplete = () => hasPrograms(join(target, folder), programs)
  await downloadPackages({
    displayName,
    advice,
    packages,
    suites,
    target,
    finish: prepareStagingFolder,
    isComplete,
  })
}

/** Deletes files that the server does not need: the JIT compiler, documentation and install-time tools. */
function deleteUnusedFiles(root) {
  const unusedPathPattern = /(^|\/)(libLLVM[^/]*|perl[^/]*|systemd|share\/(doc|man|locale|i18n))$/
  for (const entry of readdirSync(root, { recursive: true })) {
    if (unusedPathPattern.test(entry)) rmSync(join(root, entry), { recursive: true, force: true })
  }
}

/** Downloads a package from conda-forge. Needs micromamba on the PATH. */
async function downloadFromConda(
  { spec, folder },
  { programs, versionPattern, target, displayName, advice, env },
) {
  const micromambaCandidates = pathFolders(env).map((path) => join(path, 'micromamba'))
  const command = micromambaCandidates.find(isExecutable)
  if (command === undefined)
    throw new Error(`no ${displayName} found, and no micromamba to download it: ${advice}`)
  mkdirSync(dirname(target), { recursive: true })
  const workFolder = mkdtempSync(join(dirname(target), '.unpack-'))
  try {
    const stagingFolder = join(workFolder, 'ready')
    const prefixArgs = ['--root-prefix', join(workFolder, 'mamba'), '--prefix', stagingFolder]
    const channelArgs = ['--override-channels', '--channel', 'conda-forge', spec]
    const { status, stderr } = spawnSync(
      command,
      ['create', '--yes', '--quiet', ...prefixArgs, ...channelArgs],
      {
        encoding: 'utf8',
      },
    )
    const cause = String(stderr).trim().split('\n')[0]
    if (status !== 0) throw new Error(`no ${displayName} found, and micromamba failed (${cause}): ${advice}`)
    checkRuns(join(stagingFolder, folder, programs[0]), { displayName, advice, pattern: versionPattern })
    rmSync(target, { recursive: true, force: true })
    renameSync(stagingFolder, target)
  } finally {
    rmSync(workFolder, { recursive: true, force: true })
  }
}

async function main(names) {
  const missingNames = []
  for (const name of names.length === 0 ? DATABASE_NAMES : names) {
    try {
      console.log(`${name.padEnd(13)} ${await ensureDatabase(name)}`)
    } catch (error) {
      missingNames.push(name)
      console.log(`${name.padEnd(13)} MISSING ${error.message}`)
    }
  }
  if (missingNames.length === 0) return
  console.error(`\ncould not be downloaded: ${missingNames.join(', ')}`)
  process.exitCode = 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
