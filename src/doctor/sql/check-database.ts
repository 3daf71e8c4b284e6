/** Judges a database that keeps the locks. */
import type { ProbeResult, DatabaseFacts, UnavailableServer } from '../../engine/facts.js'
import { findingsOf, titleOf, type Find, type Finding } from '../finding.js'
import { judgeDatabaseClock, judgeMessage } from './check-client.js'
import { judgeMysql } from './check-mysql.js'
import { judgePostgres } from './check-postgres.js'
import { judgeTable, judgeTransactions } from './check-table.js'

/** The settings a database is checked against. */
export interface DatabaseStandard {
  readonly clockToleranceMs: number
  /** The option `subscriber` is `'off'`. */
  readonly subscriberOff: boolean
}

/** Judges one database. */
export function judgeDatabase(
  facts: DatabaseFacts | UnavailableServer,
  { clockToleranceMs, subscriberOff }: DatabaseStandard,
): readonly Finding[] {
  const find = findingsOf(titleOf(facts.address))
  if ('down' in facts) return [silent(facts.down, find)]
  const server = facts.dialect === 'postgres' ? judgePostgres(facts, find) : judgeMysql(facts, find)
  const readOnly = server.some(({ code, severity }) => severity === 'error' && READ_ONLY.has(code))
  return [
    ...judgeTable(facts, readOnly, find),
    ...server,
    ...judgeTransactions(facts, find),
    ...judgeDatabaseClock(facts, clockToleranceMs, find),
    // A read-only server cannot deliver notifications either, so skip that check.
    ...(readOnly ? [] : judgeMessage(facts, subscriberOff)),
    ...judgeRefusals(facts, find),
  ]
}

const READ_ONLY: ReadonlySet<string> = new Set(['not-primary', 'read-only'])

function silent(why: string, find: Find): Finding {
  return find('error', 'unreachable', {
    what: `It is unreachable or not serving requests: ${why.replace(/\.$/, '')}.`,
    consequence: 'nobody can acquire, and leases that are held are lost when they expire.',
    remedy: 'start it, or let a replica take over; and check the address, password and network.',
  })
}

/** Reports the queries that the database did not answer. */
function judgeRefusals(facts: DatabaseFacts, find: Find): readonly Finding[] {
  const { settings, replicaOf: follows, replicas: followers, oldestTransactionMs, table, clock } = facts
  const storage = 'value' in table ? table.value.storage : table
  const questions: readonly (readonly [string, ProbeResult<unknown> | undefined])[] = [
    ['its settings', settings],
    ['whether it is a replica', follows],
    ['its replicas', followers],
    ['how the table is stored', storage],
    ['the oldest open transaction', oldestTransactionMs],
    ['its clock', clock],
  ]
  const open = questions.flatMap(([topic, answer]) =>
    answer !== undefined && 'why' in answer ? [{ topic, why: answer.why }] : [],
  )
  if (open.length === 0) return []
  return [
    find('note', 'not-told', {
      what: `The database did not report to user ${facts.user}: ${open.map(({ topic, why }) => `${topic} (${why.replace(/\.$/, '')})`).join('; ')}.`,
      consequence: 'these checks were skipped; locks do not need this information.',
      remedy: `run the doctor once with more privileges (${MONITORING[facts.dialect]}), or check on the server or with your provider.`,
    }),
  ]
}

const MONITORING = {
  postgres: 'GRANT pg_monitor TO …',
  mysql: 'GRANT PROCESS, REPLICATION CLIENT, REPLICATION SLAVE ON *.* TO …; on MariaDB SLAVE MONITOR, too',
}
