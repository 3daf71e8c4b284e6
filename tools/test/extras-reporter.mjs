// Installs the packages of tools/extras if a selected test may need them. It is a vitest reporter, because a reporter
// learns which files the arguments select before any of them is loaded.
import { relative } from 'node:path'
import { ensureExtras } from '../dependencies.mjs'

const WITHOUT_EXTRAS = /^test[\\/](unit|contract)[\\/]/

export default class ExtrasReporter {
  /** @param {readonly import('vitest/node').TestSpecification[]} files */
  onTestRunStart(files) {
    if (files.every(({ moduleId }) => WITHOUT_EXTRAS.test(relative('.', moduleId)))) return
    if (!ensureExtras()) throw new Error('the selected tests need the packages of tools/extras')
  }
}
