/** The examples that run on a database. */
import { beforeAll, test } from 'vitest'
import { EXAMPLES, needsDatabase, runExample } from '../../../../tools/test/examples.mjs'
import build from '../../../e2e/package/build.ts'

beforeAll(build, 300_000)

test.for(EXAMPLES.filter((file) => needsDatabase(file)))(
  'the example %s runs and exits with code 0',
  async (file, { expect }) => {
    const { code, output } = await runExample(file)
    expect(code, output).toBe(0)
  },
)
