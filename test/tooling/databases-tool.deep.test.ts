import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ensureDatabase, findDatabase } from '../../tools/servers/databases.mjs'

let folder: string

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-tool-'))
})
afterEach(() => {
  rmSync(folder, { recursive: true, force: true })
})

/** Writes an empty executable into a new folder and returns the folder. */
function writeProgram(program: string, ...path: string[]): string {
  const home = join(folder, ...path)
  mkdirSync(home, { recursive: true })
  writeFileSync(join(home, program), '#!/bin/sh\n', { mode: 0o755 })
  return home
}

describe('findDatabase and ensureDatabase', () => {
  it('prefer the folder in the environment variable, then PATH, then the cache', () => {
    const named = writeProgram('mariadbd', 'named')
    const onPath = writeProgram('mariadbd', 'path')
    const env = { PATH: `${join(folder, 'none')}:${onPath}`, HOLDFAST_CACHE: join(folder, 'cache') }
    const kept = writeProgram('mariadbd', 'cache', `mariadb-11.8-${process.arch}`, 'root', 'usr', 'sbin')
    expect(findDatabase('mariadb', { ...env, HOLDFAST_MARIADB: named })).toBe(named)
    expect(findDatabase('mariadb', env)).toBe(onPath)
    expect(findDatabase('mariadb-11.8', env)).toBe(kept)
    expect(findDatabase('mariadb-10.11', env)).toBeUndefined()
  })

  it("do not mistake MariaDB's mysqld symlink for MySQL", () => {
    const mariadb = writeProgram('mariadbd', 'mariadb')
    symlinkSync(join(mariadb, 'mariadbd'), join(mariadb, 'mysqld'))
    const mysql = writeProgram('mysqld', 'mysql')
    expect(findDatabase('mysql', { PATH: `${mariadb}:${mysql}` })).toBe(mysql)
  })

  it('report a missing server, and list the valid names for an unknown one', async () => {
    const env = { PATH: '', HOLDFAST_CACHE: folder }
    await expect(ensureDatabase('mysql', { ...env, HOLDFAST_MYSQL: folder })).rejects.toThrow(
      `HOLDFAST_MYSQL=${folder} has no mysqld`,
    )
    await expect(ensureDatabase('mysql-8.0', env)).rejects.toThrow(
      'no mysql-8.0 found, and no micromamba to download it: set HOLDFAST_MYSQL=folder of mysqld',
    )
    expect(() => findDatabase('oracle', env)).toThrow(/^unknown database oracle; choose from postgres-15, /)
  })
})
