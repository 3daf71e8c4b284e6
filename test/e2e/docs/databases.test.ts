/** Checks that a table created by hand from the documentation matches the one that Holdfast creates. */
import { expect, test } from 'vitest'
import { mysqlDialect } from '../../../src/stores/sql/dialects/mysql.ts'
import { postgresDialect } from '../../../src/stores/sql/dialects/postgres.ts'
import { readPage } from '../../support/manual.ts'

test('docs/stores/lock-table.md shows the exact CREATE TABLE statement of each dialect', () => {
  const blocks = readPage('docs/stores/lock-table.md').blocks('sql')
  const shown = blocks.filter((code) => code.startsWith('CREATE TABLE ')).map((code) => code.trimEnd())
  expect(shown).toEqual([postgresDialect, mysqlDialect].map((dialect) => dialect('holdfast_locks').create))
})
