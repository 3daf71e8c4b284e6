import pg from 'pg'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import { describeServer } from '../../../support/databases/server.suite.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'

let server: DatabaseServer

beforeAll(async () => {
  server = await startPostgres({ fast: true })
})
afterAll(() => server.stop())

describeServer('the PgBouncer test server', () => startPgbouncer({ server }), POSTGRES_CLIENTS)

test.each([
  ['transaction', 1],
  ['session', 2],
] as const)(
  'in %s mode, two clients of the PgBouncer test server use %i server connection(s)',
  async (mode, connections) => {
    await using pooler = await startPgbouncer({ server, mode })
    const clients = [0, 1].map(() => new pg.Client({ connectionString: pooler.url }))
    const seen = new Set<unknown>()
    for (const client of clients) {
      await client.connect()
      const { rows } = await client.query<{ pid: number }>('SELECT pg_backend_pid() AS pid')
      seen.add(rows[0]?.pid)
    }
    expect(seen.size).toBe(connections)
    for (const client of clients) await client.end()
  },
)
