/** Runs the first release's tests of keys, channels, payloads, tokens and permits, on the simulator. */
import { simulateEachTest } from '../../sim/each-test.js'
import { suiteOfRelease, testFilesOf } from './suites-of-release.js'

simulateEachTest()
// The `peer-*` files test only the imitations of Redisson, not Holdfast.
for (const name of testFilesOf('c336cac', 'golden'))
  if (!name.startsWith('peer-')) suiteOfRelease('c336cac', `golden/${name}`)
