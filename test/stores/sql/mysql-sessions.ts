/** Tests unusual session defaults on MySQL and MariaDB. They are set through `init_connect`, which covers that too. */
import { createConnection, type Connection } from 'mysql2/promise'
import { afterAll, beforeAll, describe } from 'vitest'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { withPublicKeyRetrieval } from './mysql-connections.ts'
import { sessionTests, type SessionDefault } from './sessions.suite.ts'

const COMMON: readonly SessionDefault[] = [
  ['SET autocommit = 0, completion_type = 1', '@@completion_type', 'NO_CHAIN'],
  ['SET completion_type = 2', '@@completion_type', 'NO_CHAIN'],
  ['SET timestamp = 1000000000', '@@timestamp > 1000000000', '1'],
  ['SET sql_select_limit = 0, sql_safe_updates = 1, max_join_size = 1', '@@sql_big_selects', '1'],
  ['SET NAMES latin1, character_set_results = utf16', '@@character_set_client', 'utf8mb4'],
  ["SET sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', unique_checks = 0", '@@unique_checks', '1'],
  ['SET wait_timeout = 1', '@@wait_timeout', '15'],
]
const READ_UNCOMMITTED = 'SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED'

export const MYSQL_DEFAULTS: readonly SessionDefault[] = [
  ...COMMON,
  [READ_UNCOMMITTED, '@@transaction_isolation', 'READ-COMMITTED'],
  ['SET max_execution_time = 1', '@@max_execution_time', '21000'],
  [
    "SET group_replication_consistency = 'EVENTUAL'",
    '@@group_replication_consistency',
    'BEFORE_ON_PRIMARY_FAILOVER',
  ],
  ["SET group_replication_consistency = 'BEFORE'", '@@group_replication_consistency', 'BEFORE'],
  [
    "/*!90700 SET optimizer_switch = 'hypergraph_optimizer=on' */",
    "@@optimizer_switch LIKE '%hypergraph_optimizer=on%'",
    '0',
  ],
]

export const MARIADB_DEFAULTS: readonly SessionDefault[] = [
  ...COMMON,
  // MySQL has no variable that shows an open transaction.
  ['START TRANSACTION', '@@in_transaction', '0'],
  [READ_UNCOMMITTED, '@@tx_isolation', 'READ-COMMITTED'],
  ["SET sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL'", "'' IS NULL", '0'],
  ['SET max_statement_time = 0.5', '@@max_statement_time', '21'],
  ['SET idle_write_transaction_timeout = 1', '@@idle_write_transaction_timeout', '0'],
]

export function mysqlSessionTests(server: () => DatabaseServer, defaults: readonly SessionDefault[]): void {
  const defaultUrl = () => withPublicKeyRetrieval(server().url)
  describe('session defaults', () => {
    let admin: Connection
    beforeAll(async () => {
      admin = await createConnection(defaultUrl())
      // `init_connect` does not run for administrators.
      await admin.query("CREATE USER plain IDENTIFIED BY 'secret'")
      await admin.query('GRANT ALL ON test.* TO plain')
    })
    afterAll(() => admin.end())

    const applyDefault = async (assignment: string) => {
      await admin.query('SET GLOBAL init_connect = ?', [assignment])
      return defaultUrl().replace('//holdfast:', '//plain:')
    }
    sessionTests({ libraries: ['mysql2'], defaults, applyDefault, defaultUrl })
  })
}
