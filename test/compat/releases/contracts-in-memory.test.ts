/**
 * The contract suites of the release, all of them, on today's sources. Many of their leases last 30 to 100 ms. The clock
 * here is moved by the tests, so that no such time can run out while the machine is busy with something else.
 */
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease('contract/memory')
