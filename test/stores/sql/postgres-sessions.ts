/** Tests unusual session defaults on PostgreSQL, directly and through a pooler. */
import { describe, expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/util/clock.ts'
import { Connections } from '../../../src/stores/sql/connections/connections.ts'
import { POSTGRES_CLIENTS } from '../../support/databases/clients.ts'
import { eventually } from '../../support/eventually.ts'
import { driverAt, sessionTests, type SessionDefault } from './sessions.suite.ts'

export const LIBRARIES = ['pg', 'postgres']

function sessionDefault(name: string, value: string, expected: string): SessionDefault {
  return [`${name} = '${value}'`, `current_setting('${name}')`, expected]
}

export const POSTGRES_DEFAULTS: readonly SessionDefault[] = [
  sessionDefault('synchronous_commit', 'off', 'on'),
  sessionDefault('synchronous_commit', 'local', 'on'),
  sessionDefault('synchronous_commit', 'remote_apply', 'remote_apply'),
  sessionDefault('client_min_messages', 'error', 'warning'),
  [
    "default_transaction_isolation = 'serializable'",
    "current_setting('transaction_isolation')",
    'read committed',
  ],
  sessionDefault('statement_timeout', '900ms', '21s'),
  sessionDefault('lock_timeout', '1ms', '0'),
  sessionDefault('array_nulls', 'off', 'on'),
  sessionDefault('exit_on_error', 'on', 'off'),
  sessionDefault('client_encoding', 'LATIN1', 'UTF8'),
  // The statements do not depend on these.
  sessionDefault('bytea_output', 'escape', 'escape'),
  sessionDefault('standard_conforming_strings', 'off', 'off'),
]

/** Where the tests connect. */
export interface PostgresSessionOptions {
  /** A superuser URL that bypasses the pooler. */
  readonly adminUrl: () => string
  /** The address under test, directly or through a pooler. */
  readonly url: () => string
  readonly defaults: readonly SessionDefault[]
  /** Makes a pooler's later transactions use new sessions. */
  readonly reconnect?: () => Promise<unknown>
}

export function postgresSessionTests({ adminUrl, url, defaults, reconnect }: PostgresSessionOptions): void {
  const admin = (statement: string) => POSTGRES_CLIENTS.pg(adminUrl(), statement)
  const applyDefault = async (assignment: string) => {
    await admin(`ALTER ROLE holdfast RESET ALL`)
    await admin(`ALTER ROLE holdfast SET ${assignment}`)
    await reconnect?.()
    return url()
  }
  sessionTests({ libraries: LIBRARIES, defaults, applyDefault, defaultUrl: adminUrl })

  describe.each(LIBRARIES)('over %s', (library) => {
    const open = async (assignment: string) => {
      const driver = await driverAt(await applyDefault(assignment), library)
      const connections = new Connections(driver, {
        maxConnections: 1,
        timeoutMs: 20_000,
        clock: systemClock,
      })
      onTestFinished(() => connections.close())
      return connections
    }

    test('a write is reported with an unknown outcome if its wait for the synchronous standby is cancelled', async () => {
      const connections = await open('client_min_messages = error')
      const text = `INSERT INTO written_${library} VALUES (1)`
      await admin(`CREATE TABLE written_${library} (id int)`)
      const standbys = async (names: string) => {
        await admin(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
        await admin('SELECT pg_reload_conf()')
      }
      const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
      /** Repeats the write until it waits, because the server applies its new configuration a moment later. */
      const cancelled = async (write: () => Promise<unknown>) => {
        let outcome: Promise<unknown> | undefined
        let last: Promise<unknown> | undefined
        await eventually(async () => {
          last = outcome ??= write()
            .catch((error: unknown) => error)
            .finally(() => (outcome = undefined))
          return (await admin(cancel)).length > 0
        }, 'a commit waits for the standby')
        return last
      }
      await standbys('nobody')
      try {
        const unknown = { kind: 'unavailable', outcome: 'unknown' }
        expect(await cancelled(() => connections.run({ text, values: [] }))).toMatchObject(unknown)
        expect(await cancelled(() => connections.transaction((run) => run(text, []), {}))).toMatchObject(
          unknown,
        )
      } finally {
        await standbys('')
      }
    })

    test('a NOTICE message from the server does not fail a statement', async () => {
      const connections = await open('client_min_messages = debug1')
      const text = 'DROP TABLE IF EXISTS nothing'
      await expect(connections.run({ text, values: [] })).resolves.toMatchObject({ count: 0 })
    })
  })
}
