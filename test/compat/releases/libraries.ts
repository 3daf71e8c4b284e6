/** Provides the public API of the current sources and of each release. */
import { join } from 'node:path'
import * as today from '../../../src/index.js'
import { ensureRelease } from '../../../tools/test/release.mjs'

export type Library = typeof today

export const CURRENT: Library = today

/** Loads the release's own sources from the git history. No build is involved. */
export function libraryOf(commit: string): Promise<Library> {
  return sourceOf(commit, 'index')
}

/** Loads one module of a release. `file` is its path below `src/`, without `.ts`. */
export async function sourceOf<Module>(commit: string, file: string): Promise<Module> {
  return (await import(join(ensureRelease(commit), 'src', `${file}.ts`))) as Module
}
