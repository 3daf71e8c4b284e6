// Counts the results of all steps of a test run: passed, failed and skipped tests, and suites that did not run.
import { isAllowedAbsence, isAllowedSkip } from './absences.mjs'

/** @typedef {import('./test-record.mjs').TestRecord} TestRecord */

export class Tally {
  #strict
  #passedCount = 0
  #skippedCount = 0
  /** @type {string[]} */
  #failures = []
  /** @type {string[]} */
  #leftOutSuites = []

  /**
   * In strict mode, a skipped test or a missing suite is a failure, unless absences.mjs allows it.
   * @param {{ strict?: boolean }} [options]
   */
  constructor({ strict = false } = {}) {
    this.#strict = strict
  }

  /**
   * Adds the record of a vitest run.
   * @param {Omit<TestRecord, 'withoutServer'>} record
   */
  add({ passed, skipped, failed, otherErrors }) {
    this.#passedCount += passed
    this.#failures.push(...otherErrors, ...failed.map(describeFailure))
    // After a hook has failed, ignore the skipped tests: the hook's error is already reported.
    const disallowedSkips =
      this.#strict && otherErrors.length === 0 ? skipped.filter((test) => !isAllowedSkip(test)) : []
    this.#skippedCount += skipped.length - disallowedSkips.length
    this.#failures.push(
      ...disallowedSkips.map((test) => describeFailure({ ...test, message: 'was skipped' })),
    )
  }

  /**
   * Adds a step that passes or fails as a whole.
   * @param {string} title
   * @param {boolean} passed
   */
  addStep(title, passed) {
    if (passed) this.#passedCount += 1
    else this.#failures.push(title)
  }

  /**
   * Records a suite that did not run.
   * @param {string} suite
   * @param {string} reason
   * @param {number} [testCount] how many tests it has, if that is known
   */
  leaveOut(suite, reason, testCount = 0) {
    if (this.#strict && !isAllowedAbsence(suite)) {
      this.#failures.push(`${suite} could not run\n    ${reason}`)
      return
    }
    this.#leftOutSuites.push(`${suite}: ${reason}`)
    this.#skippedCount += testCount
  }

  /** @returns {boolean} */
  get isGreen() {
    return this.#failures.length === 0
  }

  /**
   * Returns the lines of the final summary. The totals come last, because often only the tail of a long log
   * is kept.
   * @returns {string[]}
   */
  summary() {
    const totals = `${this.#passedCount} passed, ${this.#failures.length} failed`
    return [
      ...formatParagraph('left out: ', this.#leftOutSuites),
      ...formatParagraph('FAILED: ', this.#failures),
      this.#skippedCount === 0 ? totals : `${totals}, ${this.#skippedCount} skipped`,
    ]
  }
}

/** @param {{ file: string, name: string, message: string }} test */
function describeFailure({ file, name, message }) {
  return `${file}: ${name}\n    ${message}`
}

/**
 * @param {string} label
 * @param {readonly string[]} items
 */
function formatParagraph(label, items) {
  return items.length === 0 ? [] : ['', ...items.map((item) => `${label}${item}`), '']
}
