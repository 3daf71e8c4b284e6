/**
 * The keys, channels, payloads, tokens and permits of the release, as its own tests write them down, on today's sources and
 * a real server. Nearly all of their leases outlast a test; see the exceptions for the others.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { suiteOfRelease } from './suites-of-release.js'

const FOLDER = 'golden'
/** Those on the stand-ins for other programs try nothing of ours. */
const files = readdirSync(join(ensureRelease(), 'test', FOLDER)).filter((file) =>
  /^(?!peer-).*\.test\.ts$/.test(file),
)

for (const file of files) suiteOfRelease(`${FOLDER}/${file.replace('.test.ts', '')}`)
