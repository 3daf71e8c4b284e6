// Ensures that node_modules matches the lock file. Uses only Node.js built-ins, so it runs in a fresh clone.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))

// How many lines of an npm error to show. The remaining lines are npm's usage text.
const MAX_ERROR_LINES = 6

/**
 * Runs `npm ci` in `folder` unless its packages match the lock file. Returns whether they match afterwards.
 */
export function ensureDependencies(folder = root) {
  if (isInstalled(folder)) return true
  const name = join(relative(root, folder), 'node_modules')
  console.error(`holdfast: ${name} does not match the lock file; running npm ci …`)
  // The dependencies need no install scripts.
  const args = ['ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund', '--no-update-notifier']
  return runNpm(args, folder) && isInstalled(folder)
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
    .filter(
      ([name, version]) => readJson(join(root, 'node_modules', name, 'package.json'))?.version !== version,
    )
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

function runNpm(args, cwd) {
  const npmCliPath = process.env.npm_execpath ?? ''
  const [command, ...leadingArgs] = /\.c?js$/.test(npmCliPath) ? [process.execPath, npmCliPath] : ['npm']
  const { status, stderr, error } = spawnSync(command, [...leadingArgs, ...args], {
    cwd,
    encoding: 'utf8',
    shell: process.platform === 'win32' && command === 'npm',
  })
  if (status === 0) return true
  const cause = error?.message ?? stderr.trim().split('\n').slice(0, MAX_ERROR_LINES).join('\n')
  console.error(`holdfast: npm ${args[0]} failed: ${cause}`)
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
