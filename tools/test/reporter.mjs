// A vitest reporter that prints only progress and failures, and saves the results for vitest.mjs.
import { writeFileSync } from 'node:fs'
import { DefaultReporter } from 'vitest/node'
import { recordOf } from './test-record.mjs'

/** The minimum time between two progress lines, which keeps the log short. */
const PROGRESS_INTERVAL_MS = 10_000

export default class Reporter extends DefaultReporter {
  #fileCounts = { done: 0, all: 0 }
  #testCount = 0
  #progressPrintedAt = 0

  constructor() {
    super({ summary: false })
  }

  onTestRunStart(specifications) {
    super.onTestRunStart(specifications)
    this.#fileCounts.all = specifications.length
    this.#progressPrintedAt = this.start
  }

  onTestModuleEnd(module) {
    if (module.state() === 'failed' && shouldPrint(module)) super.onTestModuleEnd(module)
    this.#fileCounts.done += 1
    this.#testCount += [...module.children.allTests()].length
    const now = performance.now()
    if (now - this.#progressPrintedAt < PROGRESS_INTERVAL_MS) return
    this.#progressPrintedAt = now
    const { done, all } = this.#fileCounts
    this.log(` ${formatTime(now - this.start)}  ${done} of ${all} files, ${this.#testCount} tests`)
  }

  onTestRunEnd(modules, unhandledErrors, reason) {
    const modulesToPrint = modules.filter(shouldPrint)
    // Skip Vitest's own report if `shouldPrint` rejected every file, because the report would wrongly say
    // that no tests were found.
    if (modulesToPrint.length > 0 || modules.length === 0)
      super.onTestRunEnd(modulesToPrint, unhandledErrors, reason)
    const path = process.env.HOLDFAST_TEST_RECORD
    if (path !== undefined) writeFileSync(path, JSON.stringify(recordOf(modules, unhandledErrors)))
  }
}

function formatTime(ms) {
  const seconds = Math.round(ms / 1_000)
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
}

/**
 * Returns whether to print a test file's results. A file is not printed if all of its failures were caused by
 * a server that is known to be missing.
 */
function shouldPrint(module) {
  const { failed, otherErrors, withoutServer } = recordOf([module], [])
  return withoutServer.length === 0 || failed.length + otherErrors.length > 0
}
