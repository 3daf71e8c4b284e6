import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ensureRelease, LATEST_RELEASE } from '../../tools/test/release.mjs'
import type { Contender } from '../contenders/index.mjs'

/** Builds the latest release, and returns its counterpart of one of our contenders. */
export function buildReleased(contender: Contender): Contender {
  const folder = ensureRelease(LATEST_RELEASE)
  execFileSync(process.execPath, ['tools/build/build.mjs', '--if-stale'], { cwd: folder })
  const build = pathToFileURL(join(folder, 'dist/index.cjs')).href
  return { ...contender, name: `${contender.name} of the latest release`, build }
}
