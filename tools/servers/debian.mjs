// Brings programs from Debian's packages into the cache folder without installing anything.
// Needs nothing but Node's built-ins and apt on a Debian-like system.
import { execFile, spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync, lstatSync, mkdirSync, mkdtempSync, readdirSync } from 'node:fs'
import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path'
import { mirrorOf, sourceFor, TARGETS } from './debian-mirror.mjs'

const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'

/** A folder of the cache. Its name carries the architecture: a cache may be shared by machines of different kinds. */
export function cached(name, env) {
  const cache = env.HOLDFAST_CACHE || join(env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'holdfast')
  return resolve(cache, `${name}-${process.arch}`)
}

/** The folders of the path. */
export function pathFolders(env) {
  return (env.PATH ?? '').split(delimiter).filter((folder) => folder !== '')
}

export function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

/**
 * Unpacks `packages`, and those that they need and this system lacks, into `target`/root. `finish` completes the folder
 * before anybody sees it; `isWhole` tells whether somebody else's is. `what` and `advice` are for messages.
 * With `suites` they come from these suites of Debian, whatever this system's own are, and with all that they need,
 * down to the C library. Either way the system's package lists stay unchanged, and root is not needed.
 */
export async function bring({ what, advice, packages, suites, target, finish, isWhole }) {
  if (process.platform !== 'linux' || !existsSync('/usr/bin/apt-get')) {
    throw new Error(`no ${what} found, and no apt-get to bring it: ${advice}`)
  }
  const messages = { what, advice }
  const work = workFolder(dirname(target), messages)
  try {
    const apt = join(work, 'apt')
    const settings =
      suites === undefined ? options(privateState(apt)) : await elsewhere(apt, suites, messages)
    await download(join(work, 'archives'), { ...messages, packages, settings })
    unpack(join(work, 'archives'), join(work, 'ready', 'root'), advice)
    finish(join(work, 'ready'))
    publish(join(work, 'ready'), target, isWhole)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

function workFolder(cache, { what, advice }) {
  try {
    mkdirSync(cache, { recursive: true })
    return mkdtempSync(join(cache, '.unpack-'))
  } catch (cause) {
    const problem = `the cache folder is not writable (${cause.message})`
    throw new Error(`no ${what} found, and ${problem}: set HOLDFAST_CACHE=folder, or ${advice}`, { cause })
  }
}

/** Makes apt keep its lists and cache in `folder`, where any user can write. */
function privateState(folder) {
  for (const part of ['lists/partial', 'cache']) mkdirSync(join(folder, part), { recursive: true })
  return {
    'Dir::State::lists': join(folder, 'lists'),
    'Dir::Cache': join(folder, 'cache'),
    // Only root may take dpkg's lock, and a download does not need it.
    'Debug::NoLocking': 'true',
    'Acquire::Languages': 'none',
  }
}

/**
 * Settings under which apt works in a folder of its own, on a system that has no package yet. All others stay as they
 * are, so that this system's proxy and passwords go on to be used.
 */
async function elsewhere(folder, suites, messages) {
  const state = {
    ...privateState(folder),
    'Dir::State': folder,
    'Dir::State::status': join(folder, 'status'),
  }
  writeFileSync(join(folder, 'status'), '')
  const source = join(folder, 'debian.sources')
  writeFileSync(source, await sourceOf(suites, { ...messages, settings: options(state) }))
  return options({
    ...state,
    'Dir::Etc::SourceList': source,
    'Dir::Etc::SourceParts': '-',
    'Dir::Etc::Preferences': '-',
    'Dir::Etc::PreferencesParts': '-',
    'APT::Default-Release': suites[0],
  })
}

function options(settings) {
  return Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
}

/** Where apt is to get these suites: from the mirror that it is set to, unless another one is named. */
async function sourceOf(suites, { settings, ...messages }) {
  const named = process.env.HOLDFAST_DEBIAN_MIRROR?.replace(/\/$/, '')
  if (named) {
    if (!existsSync(KEYRING)) throw new Error(`no ${KEYRING}: install debian-archive-keyring`)
    return sourceFor(suites, named, `deb [signed-by=${KEYRING}] ${named}`)
  }
  let known = await targets([])
  // Apt knows whose a source is from the first update on, which nobody may have made here.
  if (known === '') {
    await aptFor({ ...messages, settings })(['update'])
    known = await targets(settings)
  }
  const { address, file } = mirrorOf(known)
  return sourceFor(suites, address, readFileSync(file, 'utf8'))
}

async function targets(settings) {
  const filter = ['--format', TARGETS, 'Created-By: Packages']
  return (await run('apt-get', [...settings, 'indextargets', ...filter])).stdout
}

async function download(archives, { what, advice, packages, settings }) {
  const apt = aptFor({ what, advice, settings })
  mkdirSync(join(archives, 'partial'), { recursive: true })
  // One broken source, or a hook that needs root, fails the update although the other lists have arrived.
  const updateError = await apt(['update']).then(
    () => undefined,
    (error) => error,
  )
  // Gets the packages (also where one is installed already) and those of their libraries that this system lacks.
  const how = ['--yes', '--download-only', '--reinstall', '--no-install-recommends']
  await apt(['install', ...how, '-o', `Dir::Cache::archives=${archives}`, ...packages]).catch((error) => {
    throw updateError ?? error
  })
}

function aptFor({ what, advice, settings }) {
  return async (args) => {
    const { error, output } = await run('apt-get', [
      '-qq',
      '-o',
      'APT::Sandbox::User=root',
      ...settings,
      ...args,
    ])
    if (error === null) return
    const cause = output.split('\n').find((line) => line.startsWith('E:')) ?? error.message.split('\n')[0]
    throw new Error(`no ${what} found, and apt-get ${args[0]} failed (${cause.trim()}): ${advice}`)
  }
}

function run(command, args) {
  const env = { ...process.env, LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' }
  return new Promise((done) => {
    execFile(command, args, { env, maxBuffer: 1 << 26 }, (error, stdout, stderr) => {
      done({ error, stdout, output: `${stderr}\n${stdout}` })
    })
  })
}

function unpack(archives, root, advice) {
  mkdirSync(root, { recursive: true })
  const packages = readdirSync(archives).filter((name) => name.endsWith('.deb'))
  for (const name of packages) {
    const { status, stderr } = spawnSync('dpkg-deb', ['-x', join(archives, name), root], { encoding: 'utf8' })
    if (status !== 0) throw new Error(`could not unpack ${name} (${String(stderr).trim()}): ${advice}`)
  }
}

/** Writes a script into `folder` that starts a program below its root, with the libraries beside it. */
export function writeWrapper(folder, program) {
  const libraries = libraryFolders(join(folder, 'root')).map((path) => `$here/root/${path}`)
  const lines = [
    '#!/bin/sh',
    'here=$(cd "$(dirname "$0")" && pwd)',
    `LD_LIBRARY_PATH="${libraries.join(':')}\${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"`,
    'export LD_LIBRARY_PATH',
    `exec "$here/root/${program}" "$@"`,
  ]
  writeFileSync(join(folder, program.split('/').at(-1)), `${lines.join('\n')}\n`, { mode: 0o755 })
}

/** The same with the loader and the C library beside it, for programs of another release than this system's. */
export function writeLoaderWrapper(folder, program) {
  const script = loaderScript(folder, { program, from: '.' })
  writeFileSync(join(folder, basename(program)), script, { mode: 0o755 })
}

/** Puts such a script where the program was, for one that finds its files, or is found, by the place it has. */
export function wrapInPlace(folder, program) {
  const path = join(folder, 'root', program)
  renameSync(path, `${path}.bin`)
  const from = relative(dirname(path), folder)
  writeFileSync(path, loaderScript(folder, { program: `${program}.bin`, from }), { mode: 0o755 })
}

/** `from` is the way to `folder` from that of the script. */
function loaderScript(folder, { program, from }) {
  const root = join(folder, 'root')
  const loader = readdirSync(root, { recursive: true }).find(
    (entry) => /(^|\/)ld-linux[^/]*\.so\.\d+$/.test(entry) && lstatSync(join(root, entry)).isFile(),
  )
  if (loader === undefined) throw new Error(`no loader below ${root}`)
  const libraries = libraryFolders(root).map((path) => `$here/root/${path}`)
  const lines = [
    '#!/bin/sh',
    `here=$(cd "$(dirname "$0")/${from}" && pwd)`,
    `exec "$here/root/${loader}" --library-path "${libraries.join(':')}" "$here/root/${program}" "$@"`,
  ]
  return `${lines.join('\n')}\n`
}

/** Every folder that holds a shared library, below `root`. */
function libraryFolders(root) {
  const found = new Set()
  for (const entry of readdirSync(root, { recursive: true })) {
    if (/\.so(\.\d+)*$/.test(entry)) found.add(dirname(entry))
  }
  return [...found].sort()
}

/** Throws unless the program tells its version. */
export function checkRuns(program, { what, advice, pattern }) {
  const { status, stdout, stderr } = spawnSync(program, ['--version'], { encoding: 'utf8' })
  if (status === 0 && pattern.test(stdout)) return
  const cause = String(status === 0 ? stdout : stderr)
    .trim()
    .split('\n')[0]
  const problem = status === 0 ? 'has the wrong version' : 'does not start'
  throw new Error(`the downloaded ${what} ${problem} (${cause}): ${advice}`)
}

function publish(ready, target, isWhole) {
  try {
    renameSync(ready, target)
  } catch (error) {
    // Somebody else was faster, and theirs is as good; or there is a broken one.
    if (!existsSync(target)) throw error
    if (isWhole()) return
    rmSync(target, { recursive: true, force: true })
    renameSync(ready, target)
  }
}
