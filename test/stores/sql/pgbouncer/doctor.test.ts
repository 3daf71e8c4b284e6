import pg from 'pg'
import { expect, test } from 'vitest'
import { POOLS } from '../../../contract/sql-contracts.ts'
import { runDoctor, findingCodes, findingText, HEALTHY_FINDINGS } from '../doctor.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'

test('the doctor warns that PgBouncer drops notifications, unless the `subscriber` option connects directly to PostgreSQL', async () => {
  await using server = await startPostgres()
  await using pooler = await startPgbouncer({ server })
  const report = await runDoctor(POOLS.pg, pooler.url)
  expect(findingCodes(report)).toEqual([
    ...HEALTHY_FINDINGS.slice(0, 1),
    'message-lost (warning)',
    ...HEALTHY_FINDINGS.slice(1),
  ])
  expect(findingText(report, 'message-lost')).toMatch(/PgBouncer.*set the subscriber option/)
  const subscriber = new pg.Pool({ connectionString: server.url })
  expect(findingCodes(await runDoctor(POOLS.pg, pooler.url, { subscriber }))).toEqual(HEALTHY_FINDINGS)
})
