// Chooses the tests for a mutation run, and the mutants for the next one.
import { existsSync, readdirSync } from 'node:fs'
import { posix } from 'node:path'

const FURTHER_TESTS = [
  'test/unit/{jobs,lease,locks,synchronizers}/**/*.test.ts',
  'test/unit/{diagnostics,errors,holdfast}-*.test.ts',
  'test/faults/**/*.test.ts',
  'test/sim/fairness/waitlist.test.ts',
]

/** These are slow, depend on real time, or run programs that do not have the mutant. */
const UNSUITABLE_TESTS = [
  '**/*.deep.test.ts',
  '**/*-{bundled,dashboard,large,large-lists}.test.ts',
  'test/unit/**/*.full.test.ts',
  'test/unit/util/invisible-characters.test.ts',
  'test/faults/{failover/*,limits/*,client/process.*}',
]

/**
 * Returns the globs of the tests that judge the mutants of `targets`.
 * @param {readonly string[]} targets files of src/, each with an optional range
 * @param {{ all: boolean }} options
 * @returns {{ include: string[], exclude: string[] }}
 */
export function selectTests(targets, { all }) {
  const nearestTests = new Set(targets.map(unitTestsOf))
  return {
    include: [...nearestTests, 'test/contract/memory.test.ts', ...(all ? FURTHER_TESTS : [])],
    exclude: UNSUITABLE_TESTS,
  }
}

/**
 * Returns the glob for the folder of test/unit that mirrors the target's folder, or else for its nearest parent.
 * @param {string} target
 */
function unitTestsOf(target) {
  let folder = posix.join('test/unit', posix.relative('src', posix.dirname(target)))
  while (!existsSync(folder)) folder = posix.dirname(folder)
  const hasOwnTests = readdirSync(folder).some((name) => name.endsWith('.test.ts'))
  return hasOwnTests ? `${folder}/*.test.ts` : `${folder}/**/*.test.ts`
}

/**
 * @typedef {{ line: number, column: number }} Position
 * @typedef {{ status: string, location: { start: Position, end: Position } }} Mutant
 */

/**
 * Returns the ranges of the mutants that no test noticed, as targets for another run.
 * @param {{ files: Record<string, { mutants: readonly Mutant[] }> }} report Stryker's JSON report
 * @returns {string[]}
 */
export function survivorsOf({ files }) {
  const ranges = Object.entries(files).flatMap(([file, { mutants }]) =>
    mutants
      .filter(({ status }) => status === 'Survived' || status === 'NoCoverage')
      // The report counts columns from 1, and a target from 0.
      .map(
        ({ location: { start, end } }) =>
          `${file}:${start.line}:${start.column - 1}-${end.line}:${end.column - 1}`,
      ),
  )
  return [...new Set(ranges)]
}
