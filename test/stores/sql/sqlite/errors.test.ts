import { describe, expect, test } from 'vitest'
import { isBusy, translateError } from '../../../../src/stores/sql/sqlite/errors.ts'

describe("SQLite's error", () => {
  test('is understood by its message alone, as Deno reports it', () => {
    const errorOf = (message: string) => Object.assign(new Error(message), { code: 'ERR_SQLITE_ERROR' })
    expect(isBusy(errorOf('database is locked'))).toBe(true)
    expect(isBusy(errorOf('file is not a database'))).toBe(false)
    expect(translateError(errorOf('disk I/O error'))).toMatchObject({
      kind: 'unavailable',
      outcome: 'unknown',
    })
  })
})
