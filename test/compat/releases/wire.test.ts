/**
 * Runs the release's tests of keys, channels, payloads, tokens and permits against the current sources and a real
 * server. The few whose leases can expire during a test are listed in exceptions.ts.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { suiteOfRelease } from './suites-of-release.js'
import { waitForRepliesBeforeDeletion } from './wait-for-replies.js'

const FOLDER = 'golden'
/** The `peer-*` files test only the imitations of Redisson, not Holdfast. */
const files = readdirSync(join(ensureRelease(), 'test', FOLDER)).filter((file) =>
  /^(?!peer-).*\.test\.ts$/.test(file),
)

waitForRepliesBeforeDeletion()
for (const file of files) suiteOfRelease(`${FOLDER}/${file.replace('.test.ts', '')}`)
