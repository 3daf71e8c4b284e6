// Vitest's default reporter, without the failures that only mean that a server or system is missing. It also saves the
// results for vitest.mjs, because vitest's JSON report lacks the errors of hooks and the reasons for skipping.
import { writeFileSync } from 'node:fs'
import { DefaultReporter } from 'vitest/node'
import { recordOf } from './test-record.mjs'

export default class Reporter extends DefaultReporter {
  constructor() {
    // Runs that share a terminal would overwrite each other's live summaries.
    super({ summary: false })
  }

  onTestModuleEnd(module) {
    if (shouldPrint(module)) super.onTestModuleEnd(module)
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

/**
 * Returns whether to print a test file's results. A file is not printed if all of its failures were caused by
 * a server that is known to be missing.
 */
function shouldPrint(module) {
  const { failed, otherErrors, withoutServer } = recordOf([module], [])
  return withoutServer.length === 0 || failed.length + otherErrors.length > 0
}
