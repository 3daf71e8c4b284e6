import { first } from './ask.js'
import type { Questions } from './questions.js'

const SETTINGS = ['fsync', 'synchronous_commit', 'synchronous_standby_names', 'default_transaction_read_only']

/** What PostgreSQL is asked. */
export const POSTGRES_QUESTIONS: Questions = {
  time: 'SELECT extract(epoch FROM clock_timestamp()) * 1000',

  about: async (ask) => {
    const [version = '', database = '', user = ''] = first(
      await ask('SELECT version(), current_database(), current_user::text'),
    )
    // What follows is the package, the machine and the compiler.
    const [product = ''] = version.split(/ \(| on |, /)
    return { product, database, user }
  },

  settings: async (ask) => {
    const names = SETTINGS.map((name) => `'${name}'`).join(', ')
    const rows = await ask(`SELECT name, setting FROM pg_settings WHERE name IN (${names})
      UNION ALL SELECT 'pg_is_in_recovery', pg_is_in_recovery()::text`)
    return new Map(rows.map(([name = '', value = '']) => [name, value]))
  },

  identity: async (ask) => {
    const [data = '', begun = ''] = first(
      await ask('SELECT system_identifier::text, pg_postmaster_start_time()::text FROM pg_control_system()'),
    )
    return { server: `${data} ${begun}`, data }
  },

  follows: () => Promise.resolve(''),

  // Logical replication copies data to a database of its own, and a backup comes to an end.
  followers: async (ask) => {
    const rows = await ask(`SELECT sync_state FROM pg_stat_replication AS r
      WHERE state IS DISTINCT FROM 'backup' AND NOT EXISTS (
        SELECT 1 FROM pg_replication_slots AS s WHERE s.active_pid = r.pid AND s.slot_type = 'logical')`)
    // Who may not see it is told nothing.
    const inStep = rows.filter(([state = '']) => ['', 'sync', 'quorum'].includes(state))
    return { count: rows.length, inStep: inStep.length }
  },

  storage: async (ask, { table }) => {
    const [persistence, bytes, rows] = first(
      await ask(
        `SELECT c.relpersistence::text, pg_total_relation_size(c.oid), pg_stat_get_live_tuples(c.oid)
          FROM pg_class AS c WHERE c.oid = to_regclass($1::text)`,
        [table],
      ),
    )
    const kind = persistence === 'u' ? 'unlogged' : 'logged'
    return { kind, bytes: Number(bytes), rows: Number(rows) }
  },

  oldestTransactionMs: async (ask) => {
    const [seconds, seesAll] = first(
      await ask(`SELECT max(extract(epoch FROM clock_timestamp() - since)), pg_has_role('pg_read_all_stats', 'USAGE')::text
        FROM (
          SELECT xact_start FROM pg_stat_activity WHERE backend_xid IS NOT NULL OR backend_xmin IS NOT NULL
          UNION ALL SELECT prepared FROM pg_prepared_xacts) AS open (since)`),
    )
    if (seesAll !== 'true') throw new Error('only a member of pg_read_all_stats sees those of others')
    return Number(seconds) * 1_000
  },
}
