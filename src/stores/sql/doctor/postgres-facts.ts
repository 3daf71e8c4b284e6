import { findApiAccess } from '../dialects/surroundings.ts'
import { canHideRowsSql } from '../row-security.ts'
import { firstRow, type FactQueries } from './query.ts'

const SETTINGS = ['fsync', 'synchronous_standby_names', 'default_transaction_read_only']

/**
 * SQL that lists the columns for which an INSERT must supply a value. The list is empty if the table has a
 * BEFORE INSERT row trigger (`tgtype & 7 = 7`), because the trigger could fill in the values.
 */
const REQUIRED_COLUMNS_SQL = `SELECT a.attname::text FROM pg_attribute AS a JOIN pg_type AS t ON t.oid = a.atttypid
  WHERE a.attrelid = to_regclass($1::text) AND a.attnum > 0 AND NOT a.attisdropped
    AND (a.attnotnull OR t.typnotnull) AND NOT a.atthasdef AND t.typdefault IS NULL AND a.attidentity = ''
    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = a.attrelid AND tgtype & 7 = 7)
  ORDER BY a.attnum`

/** The doctor's queries for PostgreSQL. */
export const POSTGRES_FACT_QUERIES: FactQueries = {
  time: 'SELECT extract(epoch FROM clock_timestamp()) * 1000',

  serverInfo: async (query) => {
    const [version = '', database = '', user = ''] = firstRow(
      await query('SELECT version(), current_database(), current_user::text'),
    )
    // Drop the package, platform and compiler details that follow the version.
    const [product = ''] = version.split(/ \(| on |, /)
    return { product, database, user }
  },

  settings: async (query) => {
    const quotedSettingNames = SETTINGS.map((name) => `'${name}'`).join(', ')
    const rows = await query(`SELECT name, setting FROM pg_settings WHERE name IN (${quotedSettingNames})
      UNION ALL SELECT 'pg_is_in_recovery', pg_is_in_recovery()::text`)
    return new Map(rows.map(([name = '', value = '']) => [name, value]))
  },

  identity: async (query) => {
    const [data = '', startedAt = ''] = firstRow(
      await query(
        'SELECT system_identifier::text, pg_postmaster_start_time()::text FROM pg_control_system()',
      ),
    )
    return { server: `${data} ${startedAt}`, data }
  },

  replicaOf: () => Promise.resolve(''),

  // Counts the standbys. Logical replication and base backups also appear in `pg_stat_replication`, so the
  // query excludes them.
  replicas: async (query) => {
    const rows = await query(`SELECT sync_state FROM pg_stat_replication AS r
      WHERE state IS DISTINCT FROM 'backup' AND NOT EXISTS (
        SELECT 1 FROM pg_replication_slots AS s WHERE s.active_pid = r.pid AND s.slot_type = 'logical')`)
    // `sync_state` is NULL for a user who lacks the privilege to see it.
    if (rows.some(([state]) => state === '')) return { count: rows.length, synchronous: undefined }
    const synchronousStandbys = rows.filter(([state = '']) => ['sync', 'quorum'].includes(state))
    return { count: rows.length, synchronous: synchronousStandbys.length }
  },

  storage: async (query, { table }) => {
    const [persistence, bytes, rows, rowSecurity] = firstRow(
      await query(
        `SELECT c.relpersistence::text, pg_total_relation_size(c.oid), pg_stat_get_live_tuples(c.oid),
            (${canHideRowsSql(['r', 'a', 'w', 'd'])})::text
          FROM pg_class AS c WHERE c.oid = to_regclass($1::text)`,
        [table],
      ),
    )
    const kind = persistence === 'u' ? 'unlogged' : 'logged'
    const requiredColumns = (await query(REQUIRED_COLUMNS_SQL, [table])).flat()
    const { text, values, parse } = findApiAccess(table)
    const apiAccessRows = await query(text, values)
    return {
      kind,
      bytes: Number(bytes),
      rows: Number(rows),
      requiredColumns,
      rowSecurity: rowSecurity === 'true',
      apiAccess: parse({ rows: apiAccessRows, count: 0 }),
    }
  },

  oldestTransactionMs: async (query) => {
    const [ageSeconds, canSeeAllTransactions] = firstRow(
      await query(`SELECT max(extract(epoch FROM clock_timestamp() - since)), pg_has_role('pg_read_all_stats', 'USAGE')::text
        FROM (
          SELECT xact_start FROM pg_stat_activity WHERE backend_xid IS NOT NULL OR backend_xmin IS NOT NULL
          UNION ALL SELECT prepared FROM pg_prepared_xacts) AS open (since)`),
    )
    if (canSeeAllTransactions !== 'true')
      throw new Error('only members of pg_read_all_stats can see the transactions of other users')
    return Number(ageSeconds) * 1_000
  },
}
