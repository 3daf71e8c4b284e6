/** SQL row format 1 on PostgreSQL, and the part of the program of c80bc81 that needs a database: see test/releases/README.md. */
import { expect, test } from 'vitest'
import build from '../package/build.js'
import { runProgram } from '../releases/run-program.js'
import { sharedObjectsSuite } from '../releases/shared-objects.suite.js'
import { ServerStore } from '../releases/stores.js'
import { startPostgres } from '../support/databases/postgres.js'

const store = new ServerStore('postgres', () => startPostgres({ fast: true }))

await sharedObjectsSuite('c80bc81', store)

test("a program written for c80bc81 runs on today's build", { timeout: 300_000 }, async () => {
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
})
