/** Runs the examples, which import `holdfast` as users do, and expects each to exit with 0. */
import { describe, test } from 'vitest'
import { EXAMPLES, needsDatabase, runExample } from '../../../tools/test/examples.mjs'

/** A representative sample for the gate. */
const SAMPLE = ['cache-rebuild.ts', 'cron-job-once.ts', 'first-lock.mjs']

/** Declares the tests for the sample or for the remaining examples. */
export function examples(share: 'sample' | 'rest'): void {
  // Examples that need a database run with that database's tests.
  const others = EXAMPLES.filter((file) => !SAMPLE.includes(file) && !needsDatabase(file))
  const files = share === 'sample' ? SAMPLE : others
  describe.concurrent('example', () => {
    test.for(files)('%s exits with 0, and leaves only keys named as examples', async (file, { expect }) => {
      const { code, output, keys = [] } = await runExample(file)
      expect(code, output).toBe(0)
      expect(keys.filter((key) => !key.includes('example'))).toEqual([])
    })
  })
}
