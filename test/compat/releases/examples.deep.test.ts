/** Runs the first release's examples, which users may have copied, against the current build. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { examplesIn, runExample } from '../../../tools/test/examples.mjs'
import { ensureRelease } from '../../../tools/test/release.mjs'

/** These can fail on a busy machine. */
const TIMING_SENSITIVE_EXAMPLES: Readonly<Record<string, string>> = {
  'cache-rebuild.ts': 'if reads are slow, the readers in two clients starve the writer in a third',
  'graceful-shutdown.ts': 'it must acquire its lock before it terminates itself 100 ms after starting',
  'long-job.ts': 'it must acquire its lock before it force-releases it 300 ms after starting',
}

const release = ensureRelease()
// Copy the examples out of the release folder, where `holdfast` would resolve to the released package.
const folder = mkdtempSync(join(release, '..', 'examples-'))
cpSync(join(release, 'examples'), folder, { recursive: true })
afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

// Run sequentially: some examples allow only a short delay for a lock to be acquired.
const reliable = examplesIn(folder).filter((file) => !Object.hasOwn(TIMING_SENSITIVE_EXAMPLES, file))
test.for(reliable)('the released example %s exits with 0 on the current build', async (file) => {
  const { code, output } = await runExample(file, folder)
  expect(code, output).toBe(0)
})
