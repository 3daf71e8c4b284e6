import { expect, it } from 'vitest'
import { loadSqlDriver } from '../../../../../src/stores/sql/clients/connect.ts'

it('loadSqlDriver() gives the command that installs a missing driver, and points to the upgrade steps', async () => {
  const loadMissing = () => Promise.resolve(undefined)
  await expect(loadSqlDriver('postgres://x', loadMissing)).rejects.toThrow(
    /Run: npm install pg\..*postgres\.js.*upgrade steps.*CHANGELOG\.md/,
  )
  await expect(loadSqlDriver('mariadb://x', loadMissing)).rejects.toThrow(/Run: npm install mysql2\./)
})

it('loadSqlDriver() reports a driver package that is installed but fails to load', async () => {
  const loadBroken = () => Promise.reject(new Error('Dynamic require is not supported'))
  await expect(loadSqlDriver('mysql://x', loadBroken)).rejects.toThrow(
    /cannot load the package 'mysql2': Dynamic require/,
  )
})
