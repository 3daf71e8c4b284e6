/** Runs the contract suites of the latest release on the memory store of the current sources. */
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease('contract/memory')
