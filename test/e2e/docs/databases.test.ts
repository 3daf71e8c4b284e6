/** Whoever makes the table by hand makes the one that Holdfast would make. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { mysqlDialect } from '../../../src/stores/sql/dialects/mysql.js'
import { postgresDialect } from '../../../src/stores/sql/dialects/postgres.js'

test('docs/databases.md has the statements of the table', () => {
  const page = readFileSync(new URL('../../../docs/databases.md', import.meta.url), 'utf8')
  const shown = [...page.matchAll(/^```sql\n(CREATE TABLE [^]*?)\n```$/gm)].map(([, statement]) => statement)
  expect(shown).toEqual([postgresDialect, mysqlDialect].map((dialect) => dialect('holdfast_locks').create))
})
