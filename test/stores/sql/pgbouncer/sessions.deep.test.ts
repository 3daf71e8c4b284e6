import { afterAll, beforeAll, expect, test } from 'vitest'
import { LIBRARIES, POSTGRES_DEFAULTS, postgresSessionTests } from '../postgres-sessions.ts'
import { driverAt, holdfastOver } from '../sessions.suite.ts'
import { POSTGRES_CLIENTS } from '../../../support/databases/clients.ts'
import { startPgbouncer } from '../../../support/databases/pgbouncer.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'
import type { DatabaseServer } from '../../../support/databases/server.ts'

let server: DatabaseServer
let pooler: DatabaseServer
beforeAll(async () => {
  server = await startPostgres({ settings: { fsync: 'off' } })
  pooler = await startPgbouncer({ server, settings: { default_pool_size: 1 } })
})
afterAll(() => Promise.all([pooler.stop(), server.stop()]))

postgresSessionTests({
  adminUrl: () => server.url,
  url: () => pooler.url,
  defaults: POSTGRES_DEFAULTS,
  reconnect: () => pooler.restart(),
})

test.each(LIBRARIES)(
  "with %s, Holdfast's session settings do not leak to other PgBouncer clients",
  async (library) => {
    await POSTGRES_CLIENTS.pg(server.url, 'ALTER ROLE holdfast SET synchronous_commit = off')
    await pooler.restart()
    const settings = () =>
      POSTGRES_CLIENTS.pg(pooler.url, 'SELECT pg_backend_pid(), name, setting FROM pg_settings')
    // Creating the table loads PL/pgSQL, which registers its own settings.
    await POSTGRES_CLIENTS.pg(pooler.url, 'DO $$ BEGIN END $$')
    const before = await settings()
    const holdfast = holdfastOver(await driverAt(pooler.url, library), 'shared')
    await holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')]).using(async () => {
      expect(await settings()).toEqual(before)
    })
  },
)

test.each(LIBRARIES)(
  'with %s, acquires and renewals are still committed durably after another client changes the settings of the pooled session',
  async (library) => {
    const admin = (statement: string) => POSTGRES_CLIENTS.pg(server.url, statement)
    await admin('ALTER ROLE holdfast RESET ALL')
    await pooler.restart()
    const table = `leaked_${library}`
    const holdfast = holdfastOver(await driverAt(pooler.url, library), table)
    await holdfast.lock('first').using(() => undefined)
    await admin(`CREATE TABLE ${table}_seen (settings text)`)
    await admin(`CREATE FUNCTION ${table}_record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO ${table}_seen
        VALUES (current_setting('synchronous_commit') || ' ' || current_setting('client_min_messages'));
      RETURN NULL; END $$`)
    await admin(`CREATE TRIGGER record AFTER INSERT OR UPDATE ON ${table}
      FOR EACH ROW WHEN (NEW.name LIKE 'durable%') EXECUTE FUNCTION ${table}_record()`)
    await POSTGRES_CLIENTS.pg(pooler.url, 'SET synchronous_commit = off')
    await POSTGRES_CLIENTS.pg(pooler.url, 'SET client_min_messages = error')

    for (const lock of [holdfast.lock('durable'), holdfast.readWriteLock('durable reads').read]) {
      const lease = await lock.acquire()
      await lease.extend(600_000)
    }
    expect(await admin(`SELECT settings, count(*)::int FROM ${table}_seen GROUP BY settings`)).toEqual([
      { settings: 'on warning', count: 4 },
    ])
  },
)
