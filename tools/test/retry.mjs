// Decides which failed tests count as unsteady (flaky) instead of failed. A busy machine can make any test
// time out, so a test that timed out is rerun alone. A failed assertion is never retried, because a retry
// would hide race conditions.

/** @typedef {import('./test-record.mjs').Failure} Failure */

const REQUIRED_PASSES = 3
/**
 * If the timeouts affect more than `MAX_FILES` files or `MAX_TESTS` tests, they count as real failures and
 * nothing is retried. The test limit is the higher one, because a short stall of the machine can time out
 * many concurrent tests in a single file.
 */
const MAX_FILES = 6
const MAX_TESTS = 24

/**
 * Reruns the tests that timed out, and returns those that pass every rerun. They count as flaky ("unsteady").
 * @param {readonly Failure[]} failedTests
 * @param {(tests: readonly Failure[]) => Promise<readonly Failure[]>} rerun runs tests of one file; returns those that passed
 * @param {readonly Failure[]} earlierUnsteadyTests the flaky tests found in earlier steps
 * @returns {Promise<Failure[]>}
 */
export async function findUnsteady(failedTests, rerun, earlierUnsteadyTests) {
  const timedOutTests = failedTests.filter((test) => test.timedOut)
  const possiblyFlakyTests = [...earlierUnsteadyTests, ...timedOutTests]
  if (possiblyFlakyTests.length > MAX_TESTS || collectFileKeys(possiblyFlakyTests).size > MAX_FILES) return []
  const unsteadyTests = []
  for (const file of collectFileKeys(timedOutTests)) {
    let passingTests = timedOutTests.filter((test) => fileKeyOf(test) === file)
    for (let i = 0; i < REQUIRED_PASSES && passingTests.length > 0; i++)
      passingTests = [...(await rerun(passingTests))]
    unsteadyTests.push(...passingTests)
  }
  return unsteadyTests
}

/** @param {readonly Failure[]} tests */
function collectFileKeys(tests) {
  return new Set(tests.map(fileKeyOf))
}

/**
 * Returns a key for a test's file. The key includes the project, because several projects can run the same
 * file.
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
