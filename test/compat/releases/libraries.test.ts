/** Checks that the compatibility tests really load the code of each released commit. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { ensureRelease, RELEASES } from '../../../tools/test/release.mjs'
import { libraryOf } from './libraries.js'

const ROOT = join(import.meta.dirname, '../../..')

function git(args: readonly string[], input = ''): readonly string[] {
  return execFileSync('git', args, { cwd: ROOT, input, encoding: 'utf8' }).trim().split('\n')
}

describe.each(RELEASES)('release %s', (commit) => {
  test('every unpacked source file has the hash that git recorded', () => {
    const entries = git(['ls-tree', '-r', commit, 'src']).map((line) => line.split(/\s/))
    const paths = entries.map(([, , , path = '']) => join(ensureRelease(commit), path))
    const hashes = git(['hash-object', '--no-filters', '--stdin-paths'], paths.join('\n'))
    expect(hashes).toEqual(entries.map(([, , hash]) => hash))
  })

  test("the loaded library runs the release's files and none of the current sources", async () => {
    const { Holdfast } = await libraryOf(commit)
    let stack = ''
    try {
      new Holdfast({})
    } catch (error) {
      stack = String((error as Error).stack)
    }
    expect(stack).toContain(join(ensureRelease(commit), 'src/holdfast.ts'))
    expect(stack).not.toContain(join(ROOT, 'src'))
  })
})
