// Downloads Debian packages and unpacks them into the cache folder, without installing anything. Needs only
// Node.js built-ins and apt.
import { execFile, spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync, lstatSync, mkdirSync, mkdtempSync, readdirSync } from 'node:fs'
import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path'
import { mirrorOf, sourceFor, TARGETS } from './debian-mirror.mjs'

const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'

/**
 * Returns the path of a folder in the cache, which may not exist yet. The name includes the CPU architecture,
 * because different machines may share a cache.
 * @param {string} name
 * @param {NodeJS.ProcessEnv} env
 * @returns {string}
 */
export function cached(name, env) {
  const cache = env.HOLDFAST_CACHE || join(env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'holdfast')
  return resolve(cache, `${name}-${process.arch}`)
}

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
 * Unpacks `packages`, and the dependencies that this system lacks, into `target`/root. Needs no root access
 * and leaves the system's package lists unchanged.
 *
 * With `suites`, the packages come from those Debian suites, with all dependencies including the C library.
 * `finish` completes the folder before it is moved to `target`. `isComplete` checks a `target` that another
 * process created. `displayName` and `advice` appear in error messages.
 */
export async function downloadPackages({
  displayName,
  advice,
  packages,
  suites,
  target,
  finish,
  isComplete,
}) {
  if (process.platform !== 'linux' || !existsSync('/usr/bin/apt-get')) {
    throw new Error(`no ${displayName} found, and no apt-get to download it: ${advice}`)
  }
  const errorContext = { displayName, advice }
  const workFolder = createWorkFolder(dirname(target), errorContext)
  try {
    const aptStateFolder = join(workFolder, 'apt')
    const settings =
      suites === undefined
        ? toAptOptions(preparePrivateState(aptStateFolder))
        : await optionsForSuites(aptStateFolder, suites, errorContext)
    await download(join(workFolder, 'archives'), { ...errorContext, packages, settings })
    unpack(join(workFolder, 'archives'), join(workFolder, 'ready', 'root'), advice)
    finish(join(workFolder, 'ready'))
    moveIntoPlace(join(workFolder, 'ready'), target, isComplete)
  } finally {
    rmSync(workFolder, { recursive: true, force: true })
  }
}

/** Creates a temporary folder inside `cache`, so that its contents can be renamed into place atomically. */
export function createWorkFolder(cache, { displayName, advice }) {
  try {
    mkdirSync(cache, { recursive: true })
    return mkdtempSync(join(cache, '.unpack-'))
  } catch (cause) {
    const problem = `the cache folder is not writable (${cause.message})`
    throw new Error(`no ${displayName} found, and ${problem}: set HOLDFAST_CACHE=folder, or ${advice}`, {
      cause,
    })
  }
}

/** Makes apt keep its lists and cache in `folder`, where any user can write. */
function preparePrivateState(folder) {
  for (const subfolder of ['lists/partial', 'cache']) mkdirSync(join(folder, subfolder), { recursive: true })
  return {
    'Dir::State::lists': join(folder, 'lists'),
    'Dir::Cache': join(folder, 'cache'),
    // Disable dpkg's lock file, which needs root access and is unnecessary for a download.
    'Debug::NoLocking': 'true',
    'Acquire::Languages': 'none',
  }
}

/**
 * Returns options that make apt download from the Debian releases in `suites`. apt keeps its state in
 * `folder` and treats every package as not installed.
 * All other settings stay unchanged, so the system's proxy and credentials still apply.
 */
async function optionsForSuites(folder, suites, errorContext) {
  const stateSettings = {
    ...preparePrivateState(folder),
    'Dir::State': folder,
    'Dir::State::status': join(folder, 'status'),
  }
  writeFileSync(join(folder, 'status'), '')
  const sourcesFile = join(folder, 'debian.sources')
  writeFileSync(
    sourcesFile,
    await resolveAptSource(suites, { ...errorContext, settings: toAptOptions(stateSettings) }),
  )
  return toAptOptions({
    ...stateSettings,
    'Dir::Etc::SourceList': sourcesFile,
    'Dir::Etc::SourceParts': '-',
    'Dir::Etc::Preferences': '-',
    'Dir::Etc::PreferencesParts': '-',
    'APT::Default-Release': suites[0],
  })
}

function toAptOptions(settings) {
  return Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
}

/**
 * Returns the apt source for these suites: HOLDFAST_DEBIAN_MIRROR if it is set, or else the system's mirror.
 */
async function resolveAptSource(suites, { settings, ...errorContext }) {
  const configuredMirror = process.env.HOLDFAST_DEBIAN_MIRROR?.replace(/\/$/, '')
  if (configuredMirror) {
    if (!existsSync(KEYRING)) throw new Error(`${KEYRING} is missing: install debian-archive-keyring`)
    return sourceFor(suites, configuredMirror, `deb [signed-by=${KEYRING}] ${configuredMirror}`)
  }
  let indexTargetsOutput = await listIndexTargets([])
  // apt lists no mirrors until `apt-get update` has run at least once, so run it now.
  if (indexTargetsOutput === '') {
    await createAptRunner({ ...errorContext, settings })(['update'])
    indexTargetsOutput = await listIndexTargets(settings)
  }
  const { address, file } = mirrorOf(indexTargetsOutput)
  return sourceFor(suites, address, readFileSync(file, 'utf8'))
}

async function listIndexTargets(settings) {
  const queryArgs = ['--format', TARGETS, 'Created-By: Packages']
  return (await run('apt-get', [...settings, 'indextargets', ...queryArgs])).stdout
}

async function download(archiveFolder, { displayName, advice, packages, settings }) {
  const apt = createAptRunner({ displayName, advice, settings })
  mkdirSync(join(archiveFolder, 'partial'), { recursive: true })
  // Continue if the update fails: one broken source, or a hook that needs root, causes an error even though
  // the other package lists were downloaded.
  const updateError = await apt(['update']).then(
    () => undefined,
    (error) => error,
  )
  // Downloads the packages, even if they are installed, and the libraries that this system lacks.
  const installFlags = ['--yes', '--download-only', '--reinstall', '--no-install-recommends']
  await apt(['install', ...installFlags, '-o', `Dir::Cache::archives=${archiveFolder}`, ...packages]).catch(
    (error) => {
      throw updateError ?? error
    },
  )
}

function createAptRunner({ displayName, advice, settings }) {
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
    throw new Error(`no ${displayName} found, and apt-get ${args[0]} failed (${cause.trim()}): ${advice}`)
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

function unpack(archiveFolder, root, advice) {
  mkdirSync(root, { recursive: true })
  const packages = readdirSync(archiveFolder).filter((name) => name.endsWith('.deb'))
  for (const name of packages) {
    const { status, stderr } = spawnSync('dpkg-deb', ['-x', join(archiveFolder, name), root], {
      encoding: 'utf8',
    })
    if (status !== 0) throw new Error(`could not unpack ${name} (${String(stderr).trim()}): ${advice}`)
  }
}

/** Writes a shell script into `folder` that runs an unpacked program with its unpacked shared libraries. */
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

/**
 * Writes a start script for a program from another Debian release. Unlike `writeWrapper`, the script also
 * uses that release's dynamic loader and C library.
 */
export function writeLoaderWrapper(folder, program) {
  const script = loaderScript(folder, { program, from: '.' })
  writeFileSync(join(folder, basename(program)), script, { mode: 0o755 })
}

/**
 * Replaces a program with a script that starts it through the unpacked dynamic loader. The script takes over
 * the program's path, because some programs depend on where they are installed.
 */
export function wrapInPlace(folder, program) {
  const path = join(folder, 'root', program)
  renameSync(path, `${path}.bin`)
  const pathToFolder = relative(dirname(path), folder)
  writeFileSync(path, loaderScript(folder, { program: `${program}.bin`, from: pathToFolder }), {
    mode: 0o755,
  })
}

/**
 * Returns a shell script that starts `program` through the unpacked dynamic loader. `from` is the relative
 * path from the script's folder to `folder`.
 */
function loaderScript(folder, { program, from }) {
  const root = join(folder, 'root')
  const loader = readdirSync(root, { recursive: true, encoding: 'utf8' }).find(
    (entry) => /(^|\/)ld-linux[^/]*\.so\.\d+$/.test(entry) && lstatSync(join(root, entry)).isFile(),
  )
  if (loader === undefined) throw new Error(`no dynamic loader (ld-linux) found in ${root}`)
  const libraries = libraryFolders(root).map((path) => `$here/root/${path}`)
  const lines = [
    '#!/bin/sh',
    `here=$(cd "$(dirname "$0")/${from}" && pwd)`,
    `exec "$here/root/${loader}" --library-path "${libraries.join(':')}" "$here/root/${program}" "$@"`,
  ]
  return `${lines.join('\n')}\n`
}

/** Lists the folders in `root` that contain a shared library. */
function libraryFolders(root) {
  const folders = new Set()
  for (const entry of readdirSync(root, { recursive: true })) {
    if (/\.so(\.\d+)*$/.test(entry)) folders.add(dirname(entry))
  }
  return [...folders].sort()
}

/** Throws unless `program --version` succeeds and its output matches `pattern`. */
export function checkRuns(program, { displayName, advice, pattern }) {
  const { status, stdout, stderr } = spawnSync(program, ['--version'], { encoding: 'utf8' })
  // Pgpool-II prints its version to stderr.
  if (status === 0 && pattern.test(stdout + stderr)) return
  const cause = String(status === 0 ? stdout : stderr)
    .trim()
    .split('\n')[0]
  const problem = status === 0 ? 'has the wrong version' : 'does not start'
  throw new Error(`the downloaded ${displayName} ${problem} (${cause}): ${advice}`)
}

/** Renames `stagingFolder` to `target`, unless another process has already completed `target`. */
export function moveIntoPlace(stagingFolder, target, isComplete) {
  try {
    renameSync(stagingFolder, target)
  } catch (error) {
    // Another process may have created the target first. Keep it if it is complete, and replace it otherwise.
    if (!existsSync(target)) throw error
    if (isComplete()) return
    rmSync(target, { recursive: true, force: true })
    renameSync(stagingFolder, target)
  }
}
