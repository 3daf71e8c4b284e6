/** Mutants patch the sources by exact text, so a rename can break one without failing the short safety run. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ALL_MUTANTS } from '../../../safety/mutants/mutants.js'

test('each patch of a safety mutant matches its source file exactly once', () => {
  const stale = ALL_MUTANTS.flatMap(({ name, edits }) =>
    edits.flatMap(({ file, from }) => {
      const source = readFileSync(new URL(`../../../src/${file}`, import.meta.url), 'utf8')
      return source.split(from).length === 2 ? [] : [`${name}: ${from}`]
    }),
  )
  expect(stale).toEqual([])
})
