import { codeOf } from '../connections/errors.ts'
import { selectOnPrimary } from '../connections/mysql-primary.ts'
import { firstRow, type RunQuery, type TextRows, type FactQueries } from './query.ts'

const SYSTEM_VARIABLES = [
  ...['read_only', 'super_read_only', 'innodb_read_only'],
  ...['innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog'],
  ...['rpl_semi_sync_source_timeout', 'rpl_semi_sync_source_wait_no_replica'],
  ...['rpl_semi_sync_master_timeout', 'rpl_semi_sync_master_wait_no_slave'],
  ...['wsrep_on', 'group_replication_group_name', 'group_replication_single_primary_mode'],
]
const IDENTITY_VARIABLES = ['server_uuid', 'hostname', 'port', 'datadir', 'group_replication_group_name']
/**
 * The status variables to read. MariaDB and older MySQL versions say `master` where MySQL now says `source`.
 */
const STATUS_VARIABLES = [
  'wsrep_cluster_size',
  'slaves_connected',
  ...['rpl_semi_sync_master_status', 'rpl_semi_sync_master_clients'],
  ...['rpl_semi_sync_source_status', 'rpl_semi_sync_source_clients'],
]

/** Lists the columns that an INSERT must supply. An ENUM is exempt, because its first value is its implicit default. */
const REQUIRED_COLUMNS_SQL = `SELECT COLUMN_NAME FROM information_schema.COLUMNS
  WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND IS_NULLABLE = 'NO' AND COLUMN_DEFAULT IS NULL
    AND DATA_TYPE <> 'enum' AND LOWER(EXTRA) NOT REGEXP 'auto_increment|generated'
    AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ? AND EVENT_OBJECT_TABLE = ?
      AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE')
  ORDER BY ORDINAL_POSITION`

/** The doctor's queries for MySQL and MariaDB. */
export const MYSQL_FACT_QUERIES: FactQueries = {
  time: selectOnPrimary("TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) / 1000"),

  serverInfo: async (query) => {
    const [version = '', database = '', user = ''] = firstRow(
      await query('SELECT VERSION(), DATABASE(), CURRENT_USER()'),
    )
    const [versionNumber, ...mariadbSuffixes] = version.split(/-mariadb/i)
    const product = mariadbSuffixes.length > 0 ? `MariaDB ${versionNumber ?? ''}` : `MySQL ${version}`
    return { product, database, user }
  },

  settings: async (query) => {
    const rows = [
      ...(await query(`SHOW GLOBAL VARIABLES WHERE ${buildVariableNameFilter(SYSTEM_VARIABLES)}`)),
      ...(await query(`SHOW GLOBAL STATUS WHERE ${buildVariableNameFilter(STATUS_VARIABLES)}`)),
    ]
    return new Map(rows.map(([name = '', value = '']) => [name.toLowerCase(), value]))
  },

  identity: async (query) => {
    const rows = await query(`SHOW GLOBAL VARIABLES WHERE ${buildVariableNameFilter(IDENTITY_VARIABLES)}`)
    const variables = new Map(rows.map(([name = '', value = '']) => [name, value]))
    if (!variables.has('server_uuid') && !variables.has('hostname'))
      throw new Error('the server reports neither server_uuid nor hostname')
    const installationId = ['hostname', 'port', 'datadir'].map((name) => variables.get(name)).join(' ')
    return {
      server: variables.get('server_uuid') ?? installationId,
      data: variables.get('group_replication_group_name') ?? '',
    }
  },

  // Finds the hosts that this server replicates from. Group Replication adds a status row without a source
  // host, which is skipped.
  replicaOf: async (query) => {
    const sourceHosts = (await queryWithFallback(query, 'SHOW REPLICA STATUS', 'SHOW SLAVE STATUS'))
      .filter(([, host]) => host !== '' && host !== '<NULL>')
      .map(([, host = '', , port = '']) => `${host}:${port}`)
    return sourceHosts.join(', ')
  },

  replicas: async (query, settings) => {
    const connectedReplicaCount = settings.get('slaves_connected')
    const count =
      connectedReplicaCount ?? (await queryWithFallback(query, 'SHOW REPLICAS', 'SHOW SLAVE HOSTS')).length
    const semiSyncReplicaCount =
      settings.get('rpl_semi_sync_source_clients') ?? settings.get('rpl_semi_sync_master_clients')
    const synchronous = semiSyncReplicaCount === undefined ? undefined : Number(semiSyncReplicaCount)
    return { count: Number(count), synchronous }
  },

  storage: async (query, { schema, name }) => {
    const [kind = '', rows, bytes] = firstRow(
      await query(
        `SELECT ENGINE, TABLE_ROWS, DATA_LENGTH + INDEX_LENGTH FROM information_schema.TABLES
          WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ?`,
        [schema, name],
      ),
    )
    if (bytes === undefined) throw new Error('the table is hidden from a user without privileges on it')
    if (kind === '') throw new Error('the table has no engine in the catalog, so it may be a view')
    const requiredColumnRows = await query(REQUIRED_COLUMNS_SQL, [schema, name, schema, name])
    // Column names are case-insensitive.
    const requiredColumns = requiredColumnRows.flat().map((column) => column.toLowerCase())
    return { kind, bytes: Number(bytes), rows: Number(rows), requiredColumns, rowSecurity: false }
  },

  // INNODB_TRX reports times in the server's system time zone.
  oldestTransactionMs: async (query) => {
    const [ageSeconds] = firstRow(
      await query(`SELECT MAX(TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')))
        FROM information_schema.INNODB_TRX`),
    )
    return Number(ageSeconds) * 1_000
  },
}

/** Whether the server asks for this account's password unless it has cached the login. Needs no privilege. */
export async function usesLoginCache(query: RunQuery): Promise<boolean> {
  const [definition = ''] = firstRow(await query('SHOW CREATE USER CURRENT_USER()'))
  return /IDENTIFIED (WITH|VIA) \W?caching_sha2_password/.test(definition)
}

const SYNTAX_ERROR = '1064'

/** Runs the `newSyntaxSql` statement, and falls back to the `oldSyntaxSql` one after a syntax error. */
async function queryWithFallback(
  query: RunQuery,
  newSyntaxSql: string,
  oldSyntaxSql: string,
): Promise<TextRows> {
  try {
    return await query(newSyntaxSql)
  } catch (error) {
    if (codeOf(error) !== SYNTAX_ERROR) throw error
    return query(oldSyntaxSql)
  }
}

function buildVariableNameFilter(names: readonly string[]): string {
  return `Variable_name IN (${names.map((name) => `'${name}'`).join(', ')})`
}
