/** Runs the contract suites of the latest release on the memory store of the current sources. */
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease(LATEST_RELEASE, 'contract/memory')
