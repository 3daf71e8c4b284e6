/** Under Jest, the errors of Node's sockets come from another realm. */
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { toReadableError } from '../../../src/stores/sql/connections/errors.ts'
import { createLoadError } from '../../../src/util/client-library.ts'

const crossRealmError = runInNewContext("new Error('connect ECONNREFUSED')") as Error

test('a database connection error keeps its reason when it was created in another JavaScript realm', () => {
  expect(toReadableError(crossRealmError)).toBe(crossRealmError)
})

test('an error from loading a client library keeps its message when it was created in another JavaScript realm', () => {
  expect(createLoadError('pg', crossRealmError).message).toMatch(
    /cannot load the package 'pg': connect ECONNREFUSED$/,
  )
})
