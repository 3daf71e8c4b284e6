// Unpacks the sources of the releases from the repository's history, to test today's version against them.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** The released commits, oldest first. Programs written for any of them must keep working. */
export const RELEASES = ['c336cac', 'c80bc81']

/** The first release, whose own test suites and examples run against today's sources. */
export const RELEASE = RELEASES[0]

/** The folder of the first release. */
export const RELEASE_FOLDER = folderOf(RELEASE)

/**
 * Unpacks every release that is not unpacked yet, and returns the folder of one. Throws in a shallow clone.
 * @param {string} [commit] defaults to the first release
 * @returns {string}
 */
export function ensureRelease(commit = RELEASE) {
  if (!RELEASES.includes(commit)) throw new RangeError(`commit ${commit} is not a release`)
  for (const release of RELEASES) if (!existsSync(folderOf(release))) unpack(release)
  return folderOf(commit)
}

/**
 * Inside the project, so that a release finds the installed packages.
 * @param {string} commit
 */
function folderOf(commit) {
  return join(root, '.cache', `release-${commit}`)
}

/** @param {string} commit */
function unpack(commit) {
  const known = git(['cat-file', '-e', `${commit}^{commit}`])
  if (known.error !== undefined) throw new Error(`there is no git: ${known.error.message}`)
  if (known.status !== 0)
    throw new Error(`commit ${commit} is not in the history here; git fetch --unshallow brings it`)
  mkdirSync(join(root, '.cache'), { recursive: true })
  const work = mkdtempSync(join(root, '.cache', 'unpack-'))
  try {
    const archive = join(work, 'release.tar')
    must(commit, git(['archive', '--output', archive, commit]))
    must(commit, spawnSync('tar', ['-xf', archive, '-C', work], { encoding: 'utf8' }))
    rmSync(archive)
    publish(work, folderOf(commit))
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

/**
 * @param {string} work
 * @param {string} folder
 */
function publish(work, folder) {
  try {
    renameSync(work, folder)
  } catch (error) {
    // Another process unpacked the same commit first.
    if (!existsSync(folder)) throw error
  }
}

function git(args) {
  return spawnSync('git', args, { cwd: root, encoding: 'utf8' })
}

function must(commit, { status, stderr, error }) {
  if (status !== 0) throw new Error(`the release of commit ${commit}: ${error?.message ?? stderr.trim()}`)
}
