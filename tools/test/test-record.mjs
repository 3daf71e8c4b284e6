// Converts vitest's results into a plain `TestRecord` object, from which test.mjs computes its totals.
import { TEST_REQUIREMENTS } from './absences.mjs'

/** @typedef {import('vitest/node').TestModule} TestModule */
/** @typedef {import('vitest/node').TestSuite} TestSuite */
/** @typedef {import('vitest/node').TestCase} TestCase */
/** @typedef {{ name?: string, message?: string }} TestError */
/** @typedef {{ project: string, file: string, name: string }} TestId */
/** @typedef {TestId & { message: string }} Failure */
/** @typedef {TestId & { note?: string | undefined }} Skip */
/**
 * @typedef {object} TestRecord
 * @property {number} passed
 * @property {Failure[]} failed
 * @property {Skip[]} skipped
 * @property {string[]} otherErrors errors outside of any test: a file that does not load, a hook, an unhandled rejection
 * @property {{ file: string, tests: number, missing: string }[]} withoutServer tests that need a missing server, system or package
 */

/**
 * @param {readonly TestModule[]} modules
 * @param {readonly TestError[]} unhandledErrors
 * @returns {TestRecord}
 */
export function recordOf(modules, unhandledErrors) {
  const tests = modules.flatMap(listTests).filter((test) => !lacksServer(test))
  const testsInState = (/** @type {string} */ state) => tests.filter((test) => test.result().state === state)
  return {
    passed: testsInState('passed').length,
    failed: testsInState('failed').map(toFailure),
    skipped: testsInState('skipped').map((test) => ({ ...toTestId(test), note: test.result().note })),
    otherErrors: [
      ...modules.flatMap((module) =>
        errorsOutsideTests(module).map((message) => `${module.moduleId}: ${message}`),
      ),
      ...unhandledErrors.map((error) => `unhandled error: ${getFirstMessageLine(error)}`),
    ],
    withoutServer: modules.flatMap((module) => {
      const names = [module, ...module.children.allSuites(), ...listTests(module)].flatMap(
        (task) => missingFor(task) ?? [],
      )
      return [...new Set(names)].map((missing) => ({
        file: module.moduleId,
        tests: listTests(module).filter((test) => missingFor(test) === missing).length,
        missing,
      }))
    }),
  }
}

/** @param {TestModule} module */
function listTests(module) {
  return [...module.children.allTests()]
}

/** @param {TestModule | TestSuite | TestCase} task */
function lacksServer(task) {
  return missingFor(task) !== undefined
}

/**
 * Returns what a test or an enclosing suite failed for lack of: a server named in HOLDFAST_MISSING, or one of
 * `TEST_REQUIREMENTS`. Only the first error is checked, because the teardown after a failed setup usually fails too.
 * @param {TestModule | TestSuite | TestCase} task
 * @returns {string | undefined}
 */
function missingFor(task) {
  if (task.type === 'test' && task.result().state === 'passed') return undefined
  const [firstError] = (task.type === 'test' ? task.result().errors : task.errors()) ?? []
  const missing = [
    ...(process.env['HOLDFAST_MISSING'] ?? '').split(','),
    ...Object.keys(TEST_REQUIREMENTS),
  ].find((name) => name && firstError?.message.includes(`no ${name} here:`))
  return missing ?? (task.type === 'module' ? undefined : missingFor(task.parent))
}

/**
 * @param {TestCase} test
 * @returns {Failure}
 */
function toFailure(test) {
  return { ...toTestId(test), message: getFirstMessageLine(test.result().errors?.[0]) }
}

/**
 * @param {TestCase} test
 * @returns {TestId}
 */
function toTestId(test) {
  return { project: test.project.name, file: test.module.moduleId, name: getFullName(test) }
}

/**
 * The name that `vitest -t` matches.
 * @param {TestCase | TestSuite} task
 * @returns {string}
 */
function getFullName({ parent, name }) {
  return parent.type === 'module' ? name : `${getFullName(parent)} ${name}`
}

/**
 * Returns the errors that occurred while loading a test file or in a suite's hook. No test reports them,
 * because the affected tests never run.
 * @param {TestModule} module
 * @returns {string[]}
 */
function errorsOutsideTests(module) {
  const suites = [module, ...module.children.allSuites()]
  const hasReportedError =
    suites.some((suite) => suite.errors().length > 0) || [...module.children.allTests('failed')].length > 0
  if (module.state() === 'failed' && !hasReportedError) return ['the file failed without reporting an error']
  return suites
    .filter((suite) => !lacksServer(suite))
    .flatMap((suite) => suite.errors().map(getFirstMessageLine))
}

/** @param {TestError | undefined} error */
function getFirstMessageLine(error) {
  return (error?.message ?? 'failed').replace(/\n.*/s, '')
}
