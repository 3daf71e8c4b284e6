/** The examples that run on a database. */
import { test } from 'vitest'
import { EXAMPLES, needsDatabase, runExample } from '../../../../tools/test/examples.mjs'

test.for(EXAMPLES.filter((file) => needsDatabase(file)))(
  'the example %s runs and exits with code 0',
  async (file, { expect }) => {
    const { code, output } = await runExample(file)
    expect(code, output).toBe(0)
  },
)
