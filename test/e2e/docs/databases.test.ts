/** Checks that a table created by hand from the documentation matches the one that Holdfast creates. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { mysqlDialect } from '../../../src/stores/sql/dialects/mysql.js'
import { postgresDialect } from '../../../src/stores/sql/dialects/postgres.js'

test('docs/stores/databases.md shows the exact CREATE TABLE statement of each dialect', () => {
  const page = readFileSync(new URL('../../../docs/stores/databases.md', import.meta.url), 'utf8')
  const shown = [...page.matchAll(/^```sql\n(CREATE TABLE [^]*?)\n```$/gm)].map(([, statement]) => statement)
  expect(shown).toEqual([postgresDialect, mysqlDialect].map((dialect) => dialect('holdfast_locks').create))
})
