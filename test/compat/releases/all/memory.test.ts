/** Runs the contracts of two releases on the memory store of the current sources. */
import { suiteOfRelease } from '../suites-of-release.js'

for (const file of ['contract/memory', 'contract/memory.full']) {
  suiteOfRelease(file)
  // The last release whose contracts all use the defaults of `Holdfast.connect` and `new Holdfast`.
  suiteOfRelease(file, { commit: 'e1316e93' })
}
