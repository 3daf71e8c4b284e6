import { expect, it } from 'vitest'
import { openSql } from '../../../../../src/stores/sql/clients/connect.js'

it('openSql() names the driver package that is missing', async () => {
  const loadMissing = () => Promise.resolve(undefined)
  await expect(openSql('postgres://x', 1, loadMissing)).rejects.toThrow(/needs the package 'pg'/)
  await expect(openSql('mariadb://x', 1, loadMissing)).rejects.toThrow(/needs the package 'mysql2'/)
})

it('openSql() reports a driver package that is installed but fails to load', async () => {
  const loadBroken = () => Promise.reject(new Error('Dynamic require is not supported'))
  await expect(openSql('mysql://x', 1, loadBroken)).rejects.toThrow(
    /found the package 'mysql2', but cannot load it/,
  )
})
