import { codeOf } from '../connections/errors.js'
import { first, type Ask, type Rows, type Questions } from './query.js'

const VARIABLES = [
  ...['read_only', 'super_read_only', 'innodb_read_only'],
  ...['innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog'],
  ...['rpl_semi_sync_source_timeout', 'rpl_semi_sync_source_wait_no_replica'],
  ...['rpl_semi_sync_master_timeout', 'rpl_semi_sync_master_wait_no_slave'],
  ...['wsrep_on', 'group_replication_group_name', 'group_replication_single_primary_mode'],
]
const IDENTITY = ['server_uuid', 'hostname', 'port', 'datadir', 'group_replication_group_name']
/** The older names are those of MariaDB, too. */
const STATES = [
  'wsrep_cluster_size',
  'slaves_connected',
  ...['rpl_semi_sync_master_status', 'rpl_semi_sync_master_clients'],
  ...['rpl_semi_sync_source_status', 'rpl_semi_sync_source_clients'],
]

/** The first value of an ENUM is its implicit default. */
const REQUIRED_COLUMNS = `SELECT COLUMN_NAME FROM information_schema.COLUMNS
  WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND IS_NULLABLE = 'NO' AND COLUMN_DEFAULT IS NULL
    AND DATA_TYPE <> 'enum' AND LOWER(EXTRA) NOT REGEXP 'auto_increment|generated'
    AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ? AND EVENT_OBJECT_TABLE = ?
      AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE')
  ORDER BY ORDINAL_POSITION`

/** What MySQL and MariaDB are asked. */
export const MYSQL_QUESTIONS: Questions = {
  time: `SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) / 1000`,

  about: async (ask) => {
    const [version = '', database = '', user = ''] = first(
      await ask('SELECT VERSION(), DATABASE(), CURRENT_USER()'),
    )
    const [number, ...isMariadb] = version.split(/-mariadb/i)
    const product = isMariadb.length > 0 ? `MariaDB ${number ?? ''}` : `MySQL ${version}`
    return { product, database, user }
  },

  settings: async (ask) => {
    const rows = [
      ...(await ask(`SHOW GLOBAL VARIABLES WHERE ${named(VARIABLES)}`)),
      ...(await ask(`SHOW GLOBAL STATUS WHERE ${named(STATES)}`)),
    ]
    return new Map(rows.map(([name = '', value = '']) => [name.toLowerCase(), value]))
  },

  identity: async (ask) => {
    const rows = await ask(`SHOW GLOBAL VARIABLES WHERE ${named(IDENTITY)}`)
    const has = new Map(rows.map(([name = '', value = '']) => [name, value]))
    const installation = ['hostname', 'port', 'datadir'].map((name) => has.get(name)).join(' ')
    return {
      server: has.get('server_uuid') ?? installation,
      data: has.get('group_replication_group_name') ?? '',
    }
  },

  // Group Replication has a row of its own, without a server.
  follows: async (ask) => {
    const sources = (await either(ask, 'SHOW REPLICA STATUS', 'SHOW SLAVE STATUS'))
      .filter(([, host]) => host !== '' && host !== '<NULL>')
      .map(([, host = '', , port = '']) => `${host}:${port}`)
    return sources.join(', ')
  },

  followers: async (ask, settings) => {
    const known = settings.get('slaves_connected')
    const count = known ?? (await either(ask, 'SHOW REPLICAS', 'SHOW SLAVE HOSTS')).length
    const inStep =
      settings.get('rpl_semi_sync_source_clients') ?? settings.get('rpl_semi_sync_master_clients')
    return { count: Number(count), synchronous: Number(inStep ?? 0) }
  },

  storage: async (ask, { schema, name }) => {
    const [kind = '', rows, bytes] = first(
      await ask(
        `SELECT ENGINE, TABLE_ROWS, DATA_LENGTH + INDEX_LENGTH FROM information_schema.TABLES
          WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ?`,
        [schema, name],
      ),
    )
    const required = await ask(REQUIRED_COLUMNS, [schema, name, schema, name])
    // Column names are case-insensitive.
    const requiredColumns = required.flat().map((column) => column.toLowerCase())
    return { kind, bytes: Number(bytes), rows: Number(rows), requiredColumns, rowSecurity: false }
  },

  // The times of this table are in the time zone of the machine.
  oldestTransactionMs: async (ask) => {
    const [seconds] = first(
      await ask(`SELECT MAX(TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')))
        FROM information_schema.INNODB_TRX`),
    )
    return Number(seconds) * 1_000
  },
}

const SYNTAX = '1064'

/** Newer servers have the first words, and older ones the others. */
async function either(ask: Ask, newer: string, older: string): Promise<Rows> {
  try {
    return await ask(newer)
  } catch (error) {
    if (codeOf(error) !== SYNTAX) throw error
    return ask(older)
  }
}

function named(names: readonly string[]): string {
  return `Variable_name IN (${names.map((name) => `'${name}'`).join(', ')})`
}
