/** Examples must end by themselves, and well. They take `holdfast` as users do: from the build, or by their own TypeScript. */
import { describe, test } from 'vitest'
import { EXAMPLES, needsDatabase, runExample } from '../../../tools/test/examples.mjs'

/** One of each kind, for the quick run. */
const SAMPLE = [
  'cache-rebuild.ts',
  'cron-job-once.ts',
  'fan-out.ts',
  'first-lock.mjs',
  'leader-over-three.ts',
  'parallel-downloads.ts',
]

/** Declares the tests of the sample, or of all others. */
export function examples(share: 'sample' | 'rest'): void {
  // Those on a database run where its tests do.
  const others = EXAMPLES.filter((file) => !SAMPLE.includes(file) && !needsDatabase(file))
  const files = share === 'sample' ? SAMPLE : others
  describe.concurrent('example', () => {
    test.for(files)('%s', async (file, { expect }) => {
      const { code, output } = await runExample(file)
      expect(code, output).toBe(0)
    })
  })
}
