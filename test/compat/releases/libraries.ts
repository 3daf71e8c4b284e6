/** Provides the public API of the current sources and of each release. */
import { join } from 'node:path'
import * as today from '../../../src/index.js'
import { ensureRelease } from '../../../tools/test/release.mjs'

export type Library = typeof today

export const CURRENT: Library = today

/** Loads the release's own sources from the git history. No build is involved. */
export async function libraryOf(commit: string): Promise<Library> {
  return (await import(join(ensureRelease(commit), 'src/index.ts'))) as Library
}
