import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { isBusy, translateError } from '../../../../src/stores/sql/sqlite/errors.js'
import { loadLibrary } from '../../../../src/stores/sql/sqlite/library.js'
import { lockFileForTest } from './lock-file.js'

test.for(['Database', 'DatabaseSync'])("opens node:sqlite's class if it is named only %s", async (name) => {
  const Database = createRequire(import.meta.url)('libsql') as new () => object
  const getBuiltinModule = process.getBuiltinModule.bind(process)
  const spy = vi
    .spyOn(process, 'getBuiltinModule')
    .mockImplementation((id) => (id === 'node:sqlite' ? { [name]: Database } : getBuiltinModule(id)))
  onTestFinished(() => spy.mockRestore())
  const database = (await loadLibrary(undefined)).open(':memory:')
  onTestFinished(() => void database.close())
  expect(database).toBeInstanceOf(Database)
})

describe('without node:sqlite', () => {
  const WORKING = `module.exports = require(${JSON.stringify(createRequire(import.meta.url).resolve('libsql'))})`
  /** better-sqlite3 loads its add-on when the first database is opened. */
  const NOT_BUILT = `module.exports = class { constructor() { throw new Error('Could not locate the bindings file') } }`
  const TOO_OLD = 'module.exports = class { prepare() { return { all: () => [{ now: null }] } } close() {} }'

  /** Loads the library of an application whose packages have these sources. */
  async function loadAmong(sources: Readonly<Record<string, string>>): Promise<string> {
    const { folder } = lockFileForTest()
    mkdirSync(join(folder, 'node_modules'))
    for (const [name, source] of Object.entries(sources))
      writeFileSync(join(folder, 'node_modules', `${name}.js`), source)
    const getBuiltinModule = process.getBuiltinModule.bind(process)
    const spy = vi
      .spyOn(process, 'getBuiltinModule')
      .mockImplementation((id) => (id === 'node:sqlite' ? undefined : getBuiltinModule(id)))
    onTestFinished(() => spy.mockRestore())
    return (await loadLibrary(join(folder, 'main.js'))).name
  }

  test('prefers better-sqlite3 to libsql', async () => {
    expect(await loadAmong({ 'better-sqlite3': WORKING, libsql: WORKING })).toBe('better-sqlite3')
  })

  test.for([
    ['was installed without its add-on', NOT_BUILT],
    ['is too old for a clock with milliseconds', TOO_OLD],
  ] as const)('uses libsql if better-sqlite3 %s', async ([, source]) => {
    expect(await loadAmong({ 'better-sqlite3': source, libsql: WORKING })).toBe('libsql')
  })

  test('names the missing add-on of an installed package', async () => {
    await expect(loadAmong({ libsql: "require('@libsql/other-platform')" })).rejects.toThrow(
      "cannot load the package 'libsql': Cannot find module '@libsql/other-platform'",
    )
  })
})

describe("a library's error", () => {
  test('is understood by its message alone, as Deno reports it', () => {
    const errorOf = (message: string) => Object.assign(new Error(message), { code: 'ERR_SQLITE_ERROR' })
    expect(isBusy(errorOf('database is locked'))).toBe(true)
    expect(isBusy(errorOf('file is not a database'))).toBe(false)
    expect(translateError(errorOf('disk I/O error'))).toMatchObject({
      kind: 'unavailable',
      outcome: 'unknown',
    })
  })

  test('is understood if it only inherits from the Error of another realm, as under Jest', () => {
    const error: unknown = runInNewContext(
      "Object.assign(Object.create(Error.prototype), { message: 'no such table: locks', code: 'SQLITE_ERROR' })",
    )
    expect(translateError(error)).toMatchObject({ reason: 'no-table' })
  })
})
