// Ensures that node_modules matches the lock file. Uses only Node.js built-ins, so it runs in a fresh clone.
import { spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Runs `npm ci` in `folder` unless its packages match the lock file. Returns whether they match afterwards.
 */
export function ensureDependencies(folder = root) {
  if (isInstalled(folder)) return true
  const description = `the packages of ${join(relative(root, folder), 'package-lock.json')}`
  return runCleanInstall(folder, description) && isInstalled(folder)
}

/**
 * Like `ensureDependencies()`, but a fresh clone gets only these packages and their dependencies, in the versions of the
 * lock file. The next command that needs more installs the rest.
 * @param {readonly string[]} names
 * @returns {boolean}
 */
export function ensurePackages(names) {
  const { packages } = readJson(join(root, 'package-lock.json'))
  const lockedVersionOf = (/** @type {string} */ name) => packages[`node_modules/${name}`].version
  if (names.every((name) => installedVersionOf(name) === lockedVersionOf(name))) return true
  if (existsSync(join(root, 'node_modules'))) return ensureDependencies()
  // npm installs only the part of a lock file that the package.json beside it needs.
  const folder = join(root, '.cache/partial-install')
  const dependencies = Object.fromEntries(names.map((name) => [name, lockedVersionOf(name)]))
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ dependencies }))
  for (const file of ['package-lock.json', '.npmrc']) copyFileSync(join(root, file), join(folder, file))
  if (!runCleanInstall(folder, names.join(', '))) return false
  renameSync(join(folder, 'node_modules'), join(root, 'node_modules'))
  return true
}

/**
 * Installs the project's packages and those of tools/extras, and returns whether that worked. The extras have their own
 * lock file, so that `npm ci` and an install from a git URL leave them out. They are linked into the project's
 * node_modules, where tests, examples, earlier releases and the type checker find them like any other package.
 */
export function ensureExtras() {
  if (!ensureDependencies()) return false
  const extras = join(root, 'tools/extras')
  const missingNames = Object.entries(readJson(join(extras, 'package.json')).devDependencies)
    .filter(([name, version]) => installedVersionOf(name) !== version.replace(/^npm:.*@/, ''))
    .map(([name]) => name)
  if (missingNames.length === 0) return true
  if (!ensureDependencies(extras)) return false
  for (const name of missingNames) {
    const link = join(root, 'node_modules', name)
    rmSync(link, { recursive: true, force: true })
    mkdirSync(dirname(link), { recursive: true })
    // Unlike a symbolic link, a junction needs no privilege on Windows.
    symlinkSync(relative(dirname(link), join(extras, 'node_modules', name)), link, 'junction')
  }
  return true
}

/** @param {string} name */
function installedVersionOf(name) {
  return readJson(join(root, 'node_modules', name, 'package.json'))?.version
}

function runCleanInstall(cwd, description) {
  console.error(`holdfast: installing ${description} …`)
  // The dependencies need no install scripts.
  const args = ['ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund', '--no-update-notifier']
  const npmCliPath = process.env.npm_execpath ?? ''
  const [command, ...leadingArgs] = /\.c?js$/.test(npmCliPath) ? [process.execPath, npmCliPath] : ['npm']
  const { status, error } = spawnSync(command, [...leadingArgs, ...args, '--loglevel=error'], {
    cwd,
    // npm's progress and result go to stderr, which leaves stdout to the command itself.
    stdio: ['ignore', process.stderr, process.stderr],
    shell: process.platform === 'win32' && command === 'npm',
  })
  if (status === 0) return true
  console.error(`holdfast: could not install ${description}: ${error?.message ?? 'npm ci failed'}`)
  return false
}

function isInstalled(folder) {
  const lockedPackages = readJson(join(folder, 'package-lock.json'))?.packages ?? {}
  // npm records the installed packages in this file.
  const installedPackages = readJson(join(folder, 'node_modules', '.package-lock.json'))?.packages ?? {}
  return Object.entries(lockedPackages).every(([path, entry]) => {
    // The other entries are this repository's own packages, which npm only links.
    if (!path.includes('node_modules/')) return true
    const installedEntry = installedPackages[path]
    // An optional package may be missing because it is for another platform.
    if (installedEntry === undefined) return entry.optional === true
    return installedEntry.version === entry.version && existsSync(join(folder, path, 'package.json'))
  })
}

function readJson(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
}
