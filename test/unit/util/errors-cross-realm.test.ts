/** Under Jest, the errors of Node's sockets come from another realm. */
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { toReadableError } from '../../../src/stores/sql/connections/errors.js'
import { createLoadError } from '../../../src/util/client-library.js'

const crossRealmError = runInNewContext("new Error('connect ECONNREFUSED')") as Error

test("a database connection's error from another realm keeps its reason", () => {
  expect(toReadableError(crossRealmError)).toBe(crossRealmError)
})

test("a client's load error from another realm keeps its message", () => {
  expect(createLoadError('pg', crossRealmError).message).toMatch(/cannot load it: connect ECONNREFUSED$/)
})
