/** The deep run runs the mutants. These tests keep their list complete, and notice a rename that breaks one. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { CHECKS } from '../../../safety/checks/findings.ts'
import { MUTANTS } from '../../../safety/mutants.ts'

/** These fail only on the synthetic histories of checker.deep.test.ts and starvation.test.ts. */
const WITHOUT_MUTANT = ['revival', 'lateness', 'waiting', 'final', 'exit', 'remains', 'coverage']

const EDITED_MUTANTS = MUTANTS.flatMap(({ edit, ...mutant }) =>
  edit === undefined ? [] : [{ ...mutant, edit }],
)

test('each check of the safety run has one mutant, or is listed as having none', () => {
  // The mutants of the witnesses test the library's rule for replicas, and share their checks.
  const mutants = EDITED_MUTANTS.filter(({ edit }) => !edit.file.includes('/witnesses/'))
  const checks = [...WITHOUT_MUTANT, ...mutants.flatMap(({ detectedBy }) => detectedBy)]
  expect(checks.sort()).toEqual(Object.keys(CHECKS).sort())
})

test.for(EDITED_MUTANTS)('the patch of the mutant $name matches its source file exactly once', ({ edit }) => {
  const source = readFileSync(new URL(`../../../src/${edit.file}`, import.meta.url), 'utf8')
  expect(source.split(edit.from).length - 1).toBe(1)
})
