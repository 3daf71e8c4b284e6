import type { ProbeResult, DatabaseFacts, SqliteFacts, UnavailableServer } from '../../engine/facts.js'
import { findingFactory, serverLabel, type FindingFactory, type Finding } from '../finding.js'
import { checkDatabaseClock, checkNotifications } from './check-client.js'
import { checkMysql } from './check-mysql.js'
import { checkPostgres } from './check-postgres.js'
import { checkSqlite } from './check-sqlite.js'
import { checkTable, checkOldestTransaction } from './check-table.js'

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
  const isSyncStateHidden = 'value' in replicas && replicas.value.synchronous === undefined
  const probes: readonly (readonly [string, ProbeResult<unknown> | undefined])[] = [
    ['its settings', settings],
    ['whether it is a replica', replicaOf],
    ['its replicas', replicas],
    ['whether its replicas are synchronous', isSyncStateHidden ? SYNC_STATE_HIDDEN : undefined],
    ['how the table is stored', storage],
    ['its publications', 'value' in table ? table.value.publications : undefined],
    ['the oldest open transaction', oldestTransactionMs],
    ['its clock', clock],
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

const SYNC_STATE_HIDDEN = { why: 'only members of pg_read_all_stats can see their state' }

const MONITORING_GRANTS = {
  postgres: 'GRANT pg_monitor TO …',
  mysql: 'GRANT PROCESS, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO …; on MariaDB SLAVE MONITOR, too',
}
