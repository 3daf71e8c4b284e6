/** Runs the releases' contract suites on the memory store, except for what ../contracts.test.ts runs. */
import { OLDER_RELEASES } from '../../../../tools/test/release.mjs'
import { suiteOfRelease } from '../suites-of-release.js'

for (const commit of OLDER_RELEASES) suiteOfRelease(commit, 'contract/memory')
for (const commit of ['6cf754c3', 'e1316e93']) suiteOfRelease(commit, 'contract/memory.full')
