import type { ProbeResult, DatabaseFacts, SqliteFacts, UnavailableServer } from '../../engine/facts.ts'
import { findingFactory, serverLabel, type FindingFactory, type Finding } from '../finding.ts'
import { checkDatabaseClock, checkLogin, checkNotifications } from './check-client.ts'
import { checkMysql } from './check-mysql.ts'
import { checkPostgres } from './check-postgres.ts'
import { checkSqlite } from './check-sqlite.ts'
import { checkTable, checkOldestTransaction } from './check-table.ts'

/** The options that affect how a database is checked. */
export interface DatabaseCheckOptions {
  readonly clockToleranceMs: number
  /** Whether the `subscriber` option is `'off'`. */
  readonly subscriberOff: boolean
}

/** Runs all checks on one SQL database. */
export function checkDatabase(
  facts: DatabaseFacts | SqliteFacts | UnavailableServer,
  { clockToleranceMs, subscriberOff }: DatabaseCheckOptions,
): readonly Finding[] {
  const finding = findingFactory(serverLabel(facts.address))
  if ('down' in facts) return [unreachableFinding(facts, finding)]
  if (facts.dialect === 'sqlite') return checkSqlite(facts, finding)
  const serverFindings =
    facts.dialect === 'postgres' ? checkPostgres(facts, finding) : checkMysql(facts, finding)
  const readOnly = serverFindings.some(
    ({ code, severity }) => severity === 'error' && READ_ONLY_CODES.has(code),
  )
  return [
    ...checkTable(facts, readOnly, finding),
    ...serverFindings,
    ...checkLogin(facts, finding),
    ...checkOldestTransaction(facts, finding),
    ...checkDatabaseClock(facts, clockToleranceMs, finding),
    // A read-only server cannot deliver notifications either, so skip that check.
    ...(readOnly ? [] : checkNotifications(facts, subscriberOff)),
    ...checkFailedProbes(facts, finding),
  ]
}

const READ_ONLY_CODES: ReadonlySet<string> = new Set(['not-primary', 'read-only'])

function unreachableFinding({ address, down: reason }: UnavailableServer, finding: FindingFactory): Finding {
  return finding('error', 'unreachable', {
    what: `The database is unreachable or not serving requests: ${reason.replace(/\.$/, '')}.`,
    consequence: 'no lock can be acquired, and held locks are lost when their leases expire.',
    remedy: address.startsWith('sqlite:')
      ? 'check the file, its disk and the processes that use it.'
      : 'check the address, password and network, and that the server is running. Promote a replica only once the old primary has stopped.',
  })
}

/** Reports which of the doctor's queries the database refused or did not answer. */
function checkFailedProbes(facts: DatabaseFacts, finding: FindingFactory): readonly Finding[] {
  const { settings, replicaOf, replicas, oldestTransactionMs, table, clock } = facts
  const storage = 'value' in table ? table.value.storage : table
  const isSyncStateHidden =
    facts.dialect === 'postgres' && 'value' in replicas && replicas.value.synchronous === undefined
  const probes: readonly (readonly [string, ProbeResult<unknown> | undefined])[] = [
    ['its settings', settings],
    ['some settings', findOmittedSettings(facts)],
    ['whether it is a replica', replicaOf],
    ['its replicas', replicas],
    ['whether its replicas are synchronous', isSyncStateHidden ? SYNC_STATE_HIDDEN : undefined],
    ['how the table is stored', storage],
    ['its publications', 'value' in table ? table.value.publications : undefined],
    ['the oldest open transaction', oldestTransactionMs],
    ['its clock', clock],
    ['how the user logs in', facts.needsCachedLogin],
  ]
  const failedProbes = probes.flatMap(([topic, result]) =>
    result !== undefined && 'why' in result ? [{ topic, why: result.why }] : [],
  )
  if (failedProbes.length === 0) return []
  return [
    finding('note', 'not-told', {
      what: `The database did not report to user ${facts.user}: ${failedProbes.map(({ topic, why }) => `${topic} (${why.replace(/\.$/, '')})`).join('; ')}.`,
      consequence: 'these checks were skipped; locks do not need this information.',
      remedy: `run the doctor once as a separate user who may see other applications' queries (${MONITORING_GRANTS[facts.dialect]}), or check on the server or with your provider.`,
    }),
  ]
}

/** The settings that the checks read, and that an ordinary server always has. */
const EXPECTED_SETTINGS: Readonly<Record<DatabaseFacts['dialect'], readonly string[]>> = {
  postgres: ['fsync', 'synchronous_standby_names', 'default_transaction_read_only'],
  mysql: ['read_only', 'innodb_flush_log_at_trx_commit', 'log_bin'],
}
/** The further settings that the checks read if a feature of MySQL or MariaDB is ON. */
const SETTINGS_BY_FEATURE: Readonly<Record<string, readonly string[]>> = {
  log_bin: ['sync_binlog'],
  wsrep_on: ['wsrep_cluster_size'],
  rpl_semi_sync_source_status: ['rpl_semi_sync_source_clients', 'rpl_semi_sync_source_timeout'],
  rpl_semi_sync_master_status: ['rpl_semi_sync_master_clients', 'rpl_semi_sync_master_timeout'],
}

function findOmittedSettings({ dialect, settings }: DatabaseFacts): ProbeResult<never> | undefined {
  if ('why' in settings) return undefined
  const featureSettings = Object.entries(SETTINGS_BY_FEATURE).flatMap(([feature, names]) =>
    settings.value.get(feature) === 'ON' ? names : [],
  )
  const omitted = [...EXPECTED_SETTINGS[dialect], ...featureSettings].filter(
    (name) => !settings.value.has(name),
  )
  return omitted.length === 0 ? undefined : { why: omitted.join(', ') }
}

const SYNC_STATE_HIDDEN = { why: 'only members of pg_read_all_stats can see their state' }

const MONITORING_GRANTS = {
  postgres: 'GRANT pg_monitor TO …',
  mysql: 'GRANT PROCESS, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO …; on MariaDB SLAVE MONITOR, too',
}
