/** Checks crash and failover safety on PostgreSQL. */
import type { DatabaseFacts, InfoFields, ReplicaCounts } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { asyncReplicationFinding, noReplicaFinding } from './replica-findings.ts'

/** Checks that a PostgreSQL server accepts writes, and keeps commits through a crash or failover. */
export function checkPostgres(
  { settings, replicas }: DatabaseFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in settings) return []
  const settingValues = settings.value
  if (settingValues.get('pg_is_in_recovery') === 'true')
    return [
      finding('error', 'not-primary', {
        what: 'The client is connected to a replica.',
        consequence: 'a replica accepts no writes: no lock can be acquired.',
        remedy:
          'connect to the primary. To follow a failover, connect through a proxy that routes to the primary, or give createHoldfast a postgres.js client that lists all hosts.',
      }),
    ]
  return [
    ...checkReadOnly(settingValues, finding),
    ...checkDurability(settingValues, finding),
    ...('value' in replicas ? checkStandbys(settingValues, replicas.value, finding) : []),
  ]
}

function checkReadOnly(settings: InfoFields, finding: FindingFactory): readonly Finding[] {
  if (settings.get('default_transaction_read_only') !== 'on') return []
  return [
    finding('error', 'read-only', {
      what: 'default_transaction_read_only is on.',
      consequence: 'the server rejects writes, so no lock can be acquired.',
      remedy:
        'if another server has replaced this one, connect to that. Otherwise, ALTER ROLE … SET default_transaction_read_only = off. Also check the disk: some hosting providers turn this setting on when it is full.',
    }),
  ]
}

/** Checks `fsync`. `synchronous_commit` is ignored, because Holdfast enables it for its own statements. */
function checkDurability(settings: InfoFields, finding: FindingFactory): readonly Finding[] {
  if (settings.get('fsync') !== 'off') return []
  // On Neon, every commit waits for the storage servers behind this name, and the local disk is only a cache.
  if (settings.get('synchronous_standby_names') === 'walproposer') return []
  return [
    finding('warning', 'commit-not-durable', {
      what: 'fsync is off.',
      consequence:
        'if the machine crashes, the database may be corrupted, and held locks can be lost and granted again.',
      remedy: 'set fsync = on.',
    }),
  ]
}

function checkStandbys(
  settings: InfoFields,
  { count, synchronous }: ReplicaCounts,
  finding: FindingFactory,
): readonly Finding[] {
  const standbyNames = settings.get('synchronous_standby_names')
  if (standbyNames === undefined) return []
  if (standbyNames === '') {
    if (count === 0) return [noReplicaFinding(finding)]
    const problem = 'synchronous_standby_names is empty'
    return [
      asyncReplicationFinding({ count, what: problem, remedy: 'set synchronous_standby_names' }, finding),
    ]
  }
  const requiredCount = parseRequiredStandbyCount(standbyNames)
  // If the replicas' state is hidden, their number can still be too low.
  if ((synchronous ?? count) >= requiredCount) return []
  const ableCount = synchronous === undefined ? `at most ${String(count)}` : String(synchronous)
  return [
    finding('error', 'replication-unmet', {
      what: `synchronous_standby_names is ${standbyNames}, so ${String(requiredCount)} of the replicas must confirm each commit, but ${ableCount} can.`,
      consequence: 'every commit waits for a missing replica, so no lock can be acquired.',
      remedy:
        'bring the replicas back. If none of them has been promoted, you can remove them from synchronous_standby_names and reload, but a failover to them can then lose locks.',
    }),
  ]
}

/**
 * Returns how many standbys must confirm a commit, given the value of `synchronous_standby_names`. A plain
 * list such as `a, b` requires one; `[FIRST|ANY] 2 (a, b, c)` requires two.
 */
function parseRequiredStandbyCount(standbyNames: string): number {
  const [, count = '1'] = /^\s*(?:(?:first|any)\s+)?(\d+)\s*\(/i.exec(standbyNames) ?? []
  return Number(count)
}
