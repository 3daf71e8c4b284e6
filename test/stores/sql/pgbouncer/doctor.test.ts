import pg from 'pg'
import { expect, test } from 'vitest'
import { POOLS } from '../../../contract/sql-contracts.js'
import { consult, found, said, WELL } from '../doctor.js'
import { startPgbouncer } from '../../../support/databases/pgbouncer.js'
import { startPostgres } from '../../../support/databases/postgres.js'

test('a pooler that takes the messages is found, and not where the subscriber goes past it', async () => {
  await using server = await startPostgres()
  await using pooler = await startPgbouncer({ server })
  const report = await consult(POOLS.pg, pooler.url)
  expect(found(report)).toEqual([...WELL.slice(0, 1), 'message-lost (warning)', ...WELL.slice(1)])
  expect(said(report, 'message-lost')).toMatch(/PgBouncer.*as the subscriber option/)
  const subscriber = new pg.Pool({ connectionString: server.url })
  expect(found(await consult(POOLS.pg, pooler.url, { subscriber }))).toEqual(WELL)
})
