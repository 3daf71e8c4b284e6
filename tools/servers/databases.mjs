// Finds the programs of databases, or brings them into the cache folder without installing anything, starting a service
// or being root. `node tools/servers/databases.mjs [name …]` brings all, or those named, and says which could not be had.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, renameSync, rmSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bring, cached, checkRuns, isExecutable, pathFolders, wrapInPlace } from './debian.mjs'
import { ensurePostgres, findPostgres } from './postgres.mjs'

/** `usual` is the version that is brought where nobody asks for one and there is none. */
const KINDS = {
  postgres: { programs: ['postgres', 'initdb'], find: findPostgres, ensure: ensurePostgres },
  mariadb: { programs: ['mariadbd'], variable: 'HOLDFAST_MARIADB', usual: 'mariadb-10.11' },
  mysql: { programs: ['mysqld'], variable: 'HOLDFAST_MYSQL', usual: 'mysql-9' },
  pgbouncer: { programs: ['pgbouncer'], variable: 'HOLDFAST_PGBOUNCER', usual: 'pgbouncer-1' },
}

/** Where each is to be had, the first place first, and what its program says of its version. */
const VERSIONS = {
  'postgres-15': { says: /\) 15\./, places: [debianPostgres(15, 'bookworm')] },
  'postgres-17': { says: /\) 17\./, places: [debianPostgres(17, 'trixie')] },
  'postgres-18': { says: /\) 18\./, places: [debianPostgres(18, 'forky')] },
  'mariadb-10.11': { says: /Ver 10\.11\./, places: [debian('mariadb-server-core', 'bookworm')] },
  'mariadb-11.8': { says: /Ver 11\.8\./, places: [debian('mariadb-server-core', 'trixie')] },
  'mysql-8.0': { says: /Ver 8\.0\./, places: [conda('mysql-server=8.0')] },
  'mysql-8.4': { says: /Ver 8\.4\./, places: [conda('mysql-server=8.4')] },
  'mysql-9': { says: /Ver 9\./, places: [debian('mysql-server-core', 'sid'), conda('mysql-server=9')] },
  'pgbouncer-1': { says: /PgBouncer 1\./, places: [debian('pgbouncer', 'trixie')] },
}

export const DATABASE_NAMES = Object.keys(VERSIONS)

function debian(name, suite, folder = 'usr/sbin') {
  return { suites: [suite], packages: [name], folder: `root/${folder}`, get: fromDebian }
}

function debianPostgres(version, suite) {
  return debian(`postgresql-${version}`, suite, `usr/lib/postgresql/${version}/bin`)
}

function conda(spec) {
  return { spec, folder: 'bin', get: fromConda }
}

/** The folder of a database's programs, if they are there already. */
export function findDatabase(name, env = process.env) {
  if (!Object.hasOwn(KINDS, name)) return findVersion(name, env)
  const { find, programs, variable, usual } = KINDS[name]
  if (find !== undefined) return find(env)
  if (env[variable]) return resolve(env[variable])
  // Those who are not root seldom have the second on their path.
  const folders = [...pathFolders(env), '/usr/sbin']
  return folders.find((folder) => holds(folder, programs)) ?? findVersion(usual, env)
}

export async function ensureDatabase(name, env = process.env) {
  if (!Object.hasOwn(KINDS, name)) return ensureVersion(name, env)
  const { ensure, programs, variable, usual } = KINDS[name]
  if (ensure !== undefined) return ensure(env)
  const found = findDatabase(name, env)
  if (found === undefined) return ensureVersion(usual, env)
  if (holds(found, programs)) return found
  throw new Error(`${variable}=${found} has no ${programs.join(' and ')}: it is to name their folder`)
}

/** MariaDB may have a link by the name of MySQL's program. */
function holds(folder, programs) {
  return programs.every((program) => {
    const path = join(folder, program)
    return isExecutable(path) && !(program === 'mysqld' && /^mariadbd/.test(basename(realpathSync(path))))
  })
}

function findVersion(name, env) {
  const { programs, places, target } = versionOf(name, env)
  return places.map(({ folder }) => join(target, folder)).find((folder) => holds(folder, programs))
}

async function ensureVersion(name, env) {
  const found = findVersion(name, env)
  if (found !== undefined) return found
  const wanted = versionOf(name, env)
  const reasons = []
  for (const place of wanted.places) {
    try {
      await place.get(place, wanted)
      return join(wanted.target, place.folder)
    } catch (error) {
      if (error.name !== 'Error') throw error
      reasons.push(error.message)
    }
  }
  throw new Error(reasons.join('; '))
}

function versionOf(name, env) {
  if (!Object.hasOwn(VERSIONS, name)) throw new Error(`${name} is none of ${DATABASE_NAMES.join(', ')}`)
  const [kind] = name.split('-')
  const { programs, variable = 'HOLDFAST_POSTGRES' } = KINDS[kind]
  const advice = `set ${variable}=folder of ${programs.join(' and ')}`
  return { ...VERSIONS[name], programs, what: name, advice, target: cached(name, env), env }
}

async function fromDebian({ packages, suites, folder }, { programs, says, target, what, advice }) {
  const finish = (ready) => {
    dropUnused(join(ready, 'root'))
    for (const program of programs) wrapInPlace(ready, join(folder, program).slice('root/'.length))
    checkRuns(join(ready, folder, programs[0]), { what, advice, pattern: says })
  }
  const isWhole = () => holds(join(target, folder), programs)
  await bring({ what, advice, packages, suites, target, finish, isWhole })
}

/** What comes along compiles queries to machine code, which the server does without, or is for the packages' scripts. */
function dropUnused(root) {
  const unused = /(^|\/)(libLLVM[^/]*|perl[^/]*|systemd|share\/(doc|man|locale|i18n))$/
  for (const entry of readdirSync(root, { recursive: true })) {
    if (unused.test(entry)) rmSync(join(root, entry), { recursive: true, force: true })
  }
}

/** With micromamba, where there is one. */
async function fromConda({ spec, folder }, { programs, says, target, what, advice, env }) {
  const micromamba = pathFolders(env).map((path) => join(path, 'micromamba'))
  const command = micromamba.find(isExecutable)
  if (command === undefined) throw new Error(`no ${what} found, and no micromamba to bring it: ${advice}`)
  mkdirSync(dirname(target), { recursive: true })
  const work = mkdtempSync(join(dirname(target), '.unpack-'))
  try {
    const ready = join(work, 'ready')
    const places = ['--root-prefix', join(work, 'mamba'), '--prefix', ready]
    const from = ['--override-channels', '--channel', 'conda-forge', spec]
    const { status, stderr } = spawnSync(command, ['create', '--yes', '--quiet', ...places, ...from], {
      encoding: 'utf8',
    })
    const cause = String(stderr).trim().split('\n')[0]
    if (status !== 0) throw new Error(`no ${what} found, and micromamba failed (${cause}): ${advice}`)
    checkRuns(join(ready, folder, programs[0]), { what, advice, pattern: says })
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
  console.error(`\nnot to be had here: ${missing.join(', ')}`)
  process.exitCode = 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))
