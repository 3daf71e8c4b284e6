/** The examples that run on a database. */
import { test } from 'vitest'
import { EXAMPLES, needsDatabase, runExample } from '../../../../tools/test/examples.mjs'

test.for(EXAMPLES.filter((file) => needsDatabase(file)))('example %s', async (file, { expect }) => {
  const { code, output } = await runExample(file)
  expect(code, output).toBe(0)
})
