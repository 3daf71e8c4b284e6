/** Runs the contracts on the memory store that ../contracts.test.ts leaves out. */
import { suiteOfRelease } from '../suites-of-release.js'

suiteOfRelease('contract/memory.full')
// The last release whose contracts all use the defaults of `Holdfast.connect` and `new Holdfast`.
for (const file of ['contract/memory', 'contract/memory.full']) suiteOfRelease(file, { commit: 'e1316e93' })
