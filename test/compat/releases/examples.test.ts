/** The examples of the release, which users have copied, with today's `holdfast`. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { examplesIn, runExample } from '../../../tools/test/examples.mjs'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { TIMING_SENSITIVE_EXAMPLES } from './exceptions.js'

const release = ensureRelease()
// Beside the release, whose own package would be found from within it.
const folder = mkdtempSync(join(release, '..', 'examples-'))
cpSync(join(release, 'examples'), folder, { recursive: true })
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

// One after the other: some let a moment pass for a lock to be taken, which must be enough on a busy machine too.
const reliable = examplesIn(folder).filter((file) => !Object.hasOwn(TIMING_SENSITIVE_EXAMPLES, file))
test.for(reliable)('%s', async (file) => {
  const { code, output } = await runExample(file, folder)
  expect(code, output).toBe(0)
})
