// Decides which failed tests count as unsteady instead of failed. A busy machine can make any test time out, so such a
// test is run again alone. A failed assertion is never retried: races are exactly the failures that pass alone.

/** @typedef {import('./test-record.mjs').Failure} Failure */

const REQUIRED_PASSES = 3
/** More timeouts than this point to a real problem. One stall can hit many tests of a file, since they run concurrently. */
const MAX_FILES = 6
const MAX_TESTS = 24

/**
 * Returns the failed tests that timed out and then pass alone every time.
 * @param {readonly Failure[]} failedTests
 * @param {(tests: readonly Failure[]) => Promise<readonly Failure[]>} rerun runs tests of one file; returns those that passed
 * @param {readonly Failure[]} earlierUnsteadyTests the unsteady tests of this run so far
 * @returns {Promise<Failure[]>}
 */
export async function findUnsteady(failedTests, rerun, earlierUnsteadyTests) {
  const timedOutTests = failedTests.filter((test) => test.timedOut)
  const candidates = [...earlierUnsteadyTests, ...timedOutTests]
  if (candidates.length > MAX_TESTS || filesOf(candidates).size > MAX_FILES) return []
  const unsteadyTests = []
  for (const file of filesOf(timedOutTests)) {
    let passingTests = timedOutTests.filter((test) => fileKeyOf(test) === file)
    for (let i = 0; i < REQUIRED_PASSES && passingTests.length > 0; i++)
      passingTests = [...(await rerun(passingTests))]
    unsteadyTests.push(...passingTests)
  }
  return unsteadyTests
}

/** @param {readonly Failure[]} tests */
function filesOf(tests) {
  return new Set(tests.map(fileKeyOf))
}

/**
 * Includes the project, because several projects can run the same file.
 * @param {Failure} test
 */
function fileKeyOf({ project, file }) {
  return `${project}:${file}`
}

/**
 * Returns a pattern for `vitest -t` that matches exactly these names.
 * @param {readonly string[]} names
 * @returns {string}
 */
export function patternOf(names) {
  return `^(?:${names.map((name) => name.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('|')})$`
}
