// Decides which failed tests count as unsteady instead of failed. A busy machine can make any test time out, so such a
// test is run again alone. A failed assertion is never retried: races are exactly the failures that pass alone.

/** @typedef {import('./test-record.mjs').Failure} Failure */

const REQUIRED_PASSES = 3
/** More timeouts than this point to a real problem. One stall can hit many tests of a file, since they run concurrently. */
const MAX_FILES = 6
const MAX_TESTS = 24

/**
 * Returns the failed tests that timed out and then pass alone every time.
 * @param {readonly Failure[]} failed
 * @param {(tests: readonly Failure[]) => Promise<readonly Failure[]>} rerun runs tests of one file; returns those that passed
 * @param {readonly Failure[]} earlier the unsteady tests of this run so far
 * @returns {Promise<Failure[]>}
 */
export async function findUnsteady(failed, rerun, earlier) {
  const timedOut = failed.filter((test) => test.timedOut)
  const all = [...earlier, ...timedOut]
  if (all.length > MAX_TESTS || filesOf(all).size > MAX_FILES) return []
  const unsteady = []
  for (const file of filesOf(timedOut)) {
    let passing = timedOut.filter((test) => fileKeyOf(test) === file)
    for (let i = 0; i < REQUIRED_PASSES && passing.length > 0; i++) passing = [...(await rerun(passing))]
    unsteady.push(...passing)
  }
  return unsteady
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
