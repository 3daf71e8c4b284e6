/** Checks crash and failover safety on MySQL and MariaDB. */
import type { DatabaseFacts, InfoFields } from '../../engine/facts.js'
import type { FindingFactory, Finding } from '../finding.js'
import { asyncReplicationFinding, noReplicaFinding } from './replica-findings.js'

const READ_ONLY_VARIABLES = ['super_read_only', 'read_only', 'innodb_read_only']
/** The names of semi-synchronous replication's variables: MySQL's, then those of MariaDB and older MySQL. */
const SEMI_SYNC_VARIABLES = [
  { prefix: 'rpl_semi_sync_source', waitSuffix: 'wait_no_replica' },
  { prefix: 'rpl_semi_sync_master', waitSuffix: 'wait_no_slave' },
]
/** A semi-synchronous timeout shorter than this is likely to expire during a replica outage. */
const LONG_TIMEOUT_MS = 3_600_000

/** Checks that a MySQL or MariaDB server accepts writes, and keeps commits through a crash or failover. */
export function checkMysql(
  { settings, replicaOf, replicas }: DatabaseFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in settings) return []
  const variables = settings.value
  const source = 'value' in replicaOf ? replicaOf.value : ''
  const readOnlyVariable = READ_ONLY_VARIABLES.find((name) => (variables.get(name) ?? 'OFF') !== 'OFF')
  if (readOnlyVariable !== undefined) return [readOnlyFinding(readOnlyVariable, source, finding)]
  const group = detectReplicationGroup(variables)
  return [
    ...(source === '' ? [] : [writableReplicaFinding(source, finding)]),
    ...(group?.multiPrimary === true ? [multiPrimaryFinding(group.what, finding)] : []),
    ...checkDurability(variables, group !== undefined, finding),
    ...(group === undefined && 'value' in replicas
      ? checkReplicas(variables, replicas.value.count, finding)
      : []),
  ]
}

function readOnlyFinding(setting: string, source: string, finding: FindingFactory): Finding {
  const consequence = 'the server rejects writes from ordinary users, so no lock can be acquired.'
  if (source === '')
    return finding('error', 'read-only', {
      what: `${setting} is on.`,
      consequence,
      remedy: 'connect to the primary, or SET GLOBAL read_only = OFF if this is the primary.',
    })
  return finding('error', 'not-primary', {
    what: `The client is connected to a replica (of ${source}), and ${setting} is on.`,
    consequence,
    remedy: 'connect to the primary.',
  })
}

function writableReplicaFinding(source: string, finding: FindingFactory): Finding {
  return finding('warning', 'not-primary', {
    what: `The client is connected to a replica (of ${source}) that accepts writes.`,
    consequence: `programs connected to ${source} see the locks taken here late or never, and can acquire the same locks.`,
    remedy: 'connect all programs to the same server, and SET GLOBAL read_only = ON on its replicas.',
  })
}

/** Detects Galera or Group Replication, and whether several nodes accept writes; undefined if neither. */
function detectReplicationGroup(
  settings: InfoFields,
): { readonly what: string; readonly multiPrimary: boolean } | undefined {
  const nodeCount = Number(settings.get('wsrep_cluster_size') ?? 0)
  if (settings.get('wsrep_on') === 'ON' && nodeCount > 1)
    return { what: `The server is in a Galera cluster of ${String(nodeCount)} nodes`, multiPrimary: true }
  if ((settings.get('group_replication_group_name') ?? '') === '') return undefined
  const multiPrimary = settings.get('group_replication_single_primary_mode') === 'OFF'
  return { what: 'Group Replication is set up in multi-primary mode', multiPrimary }
}

function multiPrimaryFinding(what: string, finding: FindingFactory): Finding {
  return finding('note', 'multi-primary', {
    what: `${what}: each node accepts writes.`,
    consequence:
      'when two nodes write the same lock, one commit fails, which adds latency. Each node also times leases by its own clock, so a node whose clock is ahead ends them early.',
    remedy: 'connect all programs to the same node, and switch to another only if that node fails.',
  })
}

/**
 * Checks commit durability. In a cluster, a relaxed setting is reported only as a note, because the other
 * nodes have a copy of every commit.
 */
function checkDurability(
  settings: InfoFields,
  inGroup: boolean,
  finding: FindingFactory,
): readonly Finding[] {
  const hasBinlog = settings.get('log_bin') === 'ON'
  const flushVariables = ['innodb_flush_log_at_trx_commit', ...(hasBinlog ? ['sync_binlog'] : [])]
  const relaxedVariables = flushVariables.filter((name) => (settings.get(name) ?? '1') !== '1')
  return relaxedVariables.map((name) =>
    finding(inGroup ? 'note' : 'warning', 'commit-not-durable', {
      what: `${name} is ${settings.get(name) ?? ''}.`,
      consequence:
        'if the machine crashes, locks granted in about the last second are lost and can be granted again.',
      remedy: `SET GLOBAL ${name} = 1.`,
    }),
  )
}

function checkReplicas(settings: InfoFields, count: number, finding: FindingFactory): readonly Finding[] {
  if (count === 0) return [noReplicaFinding(finding)]
  const activeSemiSync = SEMI_SYNC_VARIABLES.find(({ prefix }) => settings.get(`${prefix}_status`) === 'ON')
  if (activeSemiSync !== undefined) return checkSemiSyncFallback(settings, activeSemiSync, finding)
  const what = 'semi-synchronous replication is not active'
  const remedy = 'enable it on this server and its replicas (rpl_semi_sync_…_enabled)'
  return [asyncReplicationFinding({ count, what, remedy }, finding)]
}

/**
 * Checks how soon semi-synchronous replication becomes asynchronous when no replica answers. Commits then
 * succeed without any warning.
 */
function checkSemiSyncFallback(
  settings: InfoFields,
  { prefix, waitSuffix }: (typeof SEMI_SYNC_VARIABLES)[number],
  finding: FindingFactory,
): readonly Finding[] {
  const timeoutMs = Number(settings.get(`${prefix}_timeout`) ?? Infinity)
  const fallsBackImmediately = settings.get(`${prefix}_${waitSuffix}`) === 'OFF'
  if (!fallsBackImmediately && timeoutMs >= LONG_TIMEOUT_MS) return []
  const when = fallsBackImmediately ? 'as soon as it disconnects' : `after ${String(timeoutMs / 1_000)} s`
  return [
    finding('note', 'replication-fallback', {
      what: `Semi-synchronous replication continues without its replica ${when}.`,
      consequence: 'a failover after that can lose locks and reuse fencing tokens.',
      remedy: `set ${prefix}_timeout longer than any expected outage, and ${prefix}_${waitSuffix} = ON. Writes then stop while no replica answers.`,
    }),
  ]
}
