/** PgBouncer announces the parameters of its first login to every client, even after the server's role has changed. */
import postgres from 'postgres'
import { expect, onTestFinished, test, vi } from 'vitest'
import { postgresDriverOf } from '../../../../src/stores/sql/clients/postgres-js.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { postgresReplication } from '../../../support/databases/postgres-replication.ts'
import { ReplicatedDatabase } from '../../../support/databases/replicated.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'

const { pg: query } = POSTGRES_CLIENTS

/** Returns the port of the server that a new driver reaches at its first attempt. */
async function portReached(first: DatabaseServer, second: DatabaseServer): Promise<unknown> {
  const client = postgres(first.url.replace(/127[^/]*/, `$&,127.0.0.1:${second.port}`))
  const connection = await postgresDriverOf({ ...client })?.connect(30_000)
  const result = await connection?.run('SELECT inet_server_port()', [])
  await connection?.end()
  return result?.rows[0]?.[0]
}

test('a postgres.js host list finds a promoted primary in any position, and never a read-only server', async () => {
  vi.stubEnv('PGTARGETSESSIONATTRS', 'primary')
  onTestFinished(() => void vi.unstubAllEnvs())
  await using database = await ReplicatedDatabase.start(postgresReplication({ fast: true }))
  const { primary, standby } = database
  await using old = await startPgbouncer({ server: primary })
  await using promoted = await startPgbouncer({ server: standby })
  expect(await portReached(promoted, old)).toBe(primary.port)

  await query(primary.url, 'ALTER SYSTEM SET default_transaction_read_only = on')
  await query(primary.url, 'SELECT pg_reload_conf()')
  await expect
    .poll(() => query(old.url, 'SHOW transaction_read_only'))
    .toEqual([{ transaction_read_only: 'on' }])
  await expect(portReached(old, promoted)).rejects.toThrow('no writable primary')

  await query(standby.url, 'SELECT pg_promote()')
  expect(await portReached(old, promoted)).toBe(standby.port)
  expect(await portReached(promoted, old)).toBe(standby.port)
})
