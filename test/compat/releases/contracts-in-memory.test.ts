/**
 * Runs all of the release's contract suites against the current sources, in memory. Many of their leases last only
 * 30 to 100 ms; the manual clock keeps them from expiring on a busy machine.
 */
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease('contract/memory')
