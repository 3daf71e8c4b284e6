// Ensures that node_modules matches the lock file. Uses only Node.js built-ins, so it runs in a fresh clone.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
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
  // Skip install scripts. The dependencies need none, and this project's own script would start a build that
  // many commands do not need.
  const args = ['ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund', '--no-update-notifier']
  return runNpm(args, folder) && isInstalled(folder)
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
  const lockedPackages = readLockFilePackages(join(folder, 'package-lock.json'))
  // npm records the installed packages in this file.
  const installedPackages = readLockFilePackages(join(folder, 'node_modules', '.package-lock.json'))
  return Object.entries(lockedPackages).every(([path, entry]) => {
    // The other entries are this repository's own packages, which npm only links.
    if (!path.includes('node_modules/')) return true
    const installedEntry = installedPackages[path]
    // An optional package may be missing because it is for another platform.
    if (installedEntry === undefined) return entry.optional === true
    return installedEntry.version === entry.version && existsSync(join(folder, path, 'package.json'))
  })
}

function readLockFilePackages(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')).packages : {}
}
