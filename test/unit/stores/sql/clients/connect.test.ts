import { expect, it } from 'vitest'
import { openSql } from '../../../../../src/stores/sql/clients/connect.js'

it('says which package is missing', async () => {
  const nothing = () => Promise.resolve(undefined)
  await expect(openSql('postgres://x', 1, nothing)).rejects.toThrow(/needs the package 'pg'/)
  await expect(openSql('mariadb://x', 1, nothing)).rejects.toThrow(/needs the package 'mysql2'/)
})

it('says of a package that cannot be loaded that it is that, and no server', async () => {
  const broken = () => Promise.reject(new Error('Dynamic require is not supported'))
  await expect(openSql('mysql://x', 1, broken)).rejects.toThrow(
    /found the package 'mysql2', but cannot load it/,
  )
})
