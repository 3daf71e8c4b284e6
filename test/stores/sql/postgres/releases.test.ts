/**
 * Tests SQL row format 1 on PostgreSQL, and the database part of the c80bc81 sample program. See
 * test/compat/releases/README.md.
 */
import { expect, test } from 'vitest'
import build from '../../../e2e/package/build.js'
import { runProgram } from '../../../compat/releases/run-program.js'
import { sharedObjectsSuite } from '../../../compat/releases/shared-objects.suite.js'
import { ServerStore } from '../../../compat/releases/stores.js'
import { startPostgres } from '../../../support/databases/postgres.js'

const store = new ServerStore('postgres', () => startPostgres({ fast: true }))

await sharedObjectsSuite('c80bc81', store)

test(
  'a program written for the earlier release (c80bc81) runs on the current build',
  { timeout: 300_000 },
  async () => {
    build()
    expect(await runProgram(store.url)).toEqual([
      'leaders',
      'inspection',
      'stored values',
      'options',
      'confirm',
      'otel',
      'closing',
    ])
  },
)
