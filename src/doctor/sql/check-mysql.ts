/** Checks crash and failover safety on MySQL and MariaDB. */
import type { DatabaseFacts, InfoFields, ReplicaCounts } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { asyncReplicationFinding, noReplicaFinding } from './replica-findings.ts'

const READ_ONLY_VARIABLES = ['super_read_only', 'read_only', 'innodb_read_only']
/**
 * The name parts of the system variables for semi-synchronous replication. The first entry is for current
 * MySQL, and the second is for MariaDB and older MySQL.
 */
const SEMI_SYNC_VARIABLES = [
  { prefix: 'rpl_semi_sync_source', waitSuffix: 'wait_no_replica' },
  { prefix: 'rpl_semi_sync_master', waitSuffix: 'wait_no_slave' },
]
/**
 * The shortest timeout of semi-synchronous replication that the doctor accepts. A shorter one is likely to
 * expire during a replica outage, and the server then stops waiting for replicas.
 */
const SAFE_SEMI_SYNC_TIMEOUT_MS = 3_600_000
/** A replica becomes semi-synchronous only when it reconnects. */
const ENABLE_ON_REPLICAS =
  'enable it on the replicas (rpl_semi_sync_…_enabled), and run STOP REPLICA IO_THREAD and START REPLICA IO_THREAD there'

/** Checks that a MySQL or MariaDB server accepts writes, and keeps commits through a crash or failover. */
export function checkMysql(
  { settings, replicaOf, replicas }: DatabaseFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in settings) return []
  const variables = settings.value
  const sourceAddress = 'value' in replicaOf ? replicaOf.value : ''
  const readOnlyVariable = READ_ONLY_VARIABLES.find((name) => (variables.get(name) ?? 'OFF') !== 'OFF')
  if (readOnlyVariable !== undefined) return [readOnlyFinding(readOnlyVariable, sourceAddress, finding)]
  const replicationGroup = detectReplicationGroup(variables)
  return [
    ...(sourceAddress === '' ? [] : [writableReplicaFinding(sourceAddress, finding)]),
    ...(replicationGroup?.multiPrimary === true ? [multiPrimaryFinding(replicationGroup.what, finding)] : []),
    ...checkDurability(variables, replicationGroup !== undefined, finding),
    ...(replicationGroup === undefined && 'value' in replicas
      ? checkReplicas(variables, replicas.value, finding)
      : []),
  ]
}

function readOnlyFinding(setting: string, sourceAddress: string, finding: FindingFactory): Finding {
  const consequence = 'the server rejects writes from ordinary users, so no lock can be acquired.'
  if (sourceAddress === '')
    return finding('error', 'read-only', {
      what: `${setting} is on.`,
      consequence,
      remedy:
        'connect to the primary, or SET GLOBAL read_only = OFF if this is the primary and no other has replaced it. Then correct its configuration too.',
    })
  return finding('error', 'not-primary', {
    what: `The client is connected to a replica (of ${sourceAddress}), and ${setting} is on.`,
    consequence,
    remedy: 'connect to the primary.',
  })
}

function writableReplicaFinding(sourceAddress: string, finding: FindingFactory): Finding {
  return finding('warning', 'not-primary', {
    what: `The client is connected to a replica (of ${sourceAddress}) that accepts writes.`,
    consequence: `programs connected to ${sourceAddress} see the locks taken here late or never, and can acquire the same locks.`,
    remedy:
      "connect all programs to the same server, and set read_only = ON on its replicas, also in their configuration. That does not stop administrators: use an unprivileged user, or MySQL's super_read_only.",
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

function multiPrimaryFinding(groupDescription: string, finding: FindingFactory): Finding {
  return finding('note', 'multi-primary', {
    what: `${groupDescription}: each node accepts writes.`,
    consequence:
      'when two nodes write the same lock, one commit fails, which adds latency. Each node also times leases by its own clock, so a node whose clock is ahead ends them early.',
    remedy: 'connect all programs to the same node, and switch to another only if that node fails.',
  })
}

/**
 * Checks that commits are flushed to disk. In a Galera or Group Replication cluster, delayed flushing is
 * reported only as a note, because the other nodes have a copy of every commit.
 */
function checkDurability(
  settings: InfoFields,
  isInReplicationGroup: boolean,
  finding: FindingFactory,
): readonly Finding[] {
  const hasBinlog = settings.get('log_bin') === 'ON'
  const flushVariables = ['innodb_flush_log_at_trx_commit', ...(hasBinlog ? ['sync_binlog'] : [])]
  const nonDurableVariables = flushVariables.filter((name) => (settings.get(name) ?? '1') !== '1')
  return nonDurableVariables.map((name) =>
    finding(isInReplicationGroup ? 'note' : 'warning', 'commit-not-durable', {
      what: `${name} is ${settings.get(name) ?? ''}.`,
      consequence:
        'if the machine crashes, locks granted in about the last second are lost and can be granted again.',
      remedy: `SET GLOBAL ${name} = 1. Put the same in the server's configuration, or a restart undoes it.`,
    }),
  )
}

function checkReplicas(
  settings: InfoFields,
  { count, synchronous }: ReplicaCounts,
  finding: FindingFactory,
): readonly Finding[] {
  // MariaDB reports the status ON even if commits wait for nobody.
  const activeSemiSync = SEMI_SYNC_VARIABLES.find(
    ({ prefix, waitSuffix }) =>
      settings.get(`${prefix}_status`) === 'ON' &&
      (synchronous !== 0 ||
        (settings.get('log_bin') !== 'OFF' && settings.get(`${prefix}_${waitSuffix}`) !== 'OFF')),
  )
  if (activeSemiSync !== undefined)
    return [
      ...(synchronous === 0 ? [noSemiSyncReplicaFinding(finding)] : []),
      ...checkSemiSyncFallback(settings, activeSemiSync, finding),
    ]
  if (count === 0) return [noReplicaFinding(finding)]
  const problem = 'semi-synchronous replication is not active'
  const remedy = `${ENABLE_ON_REPLICAS}. Then enable it on this server, and in each server's configuration`
  return [asyncReplicationFinding({ count, what: problem, remedy }, finding)]
}

function noSemiSyncReplicaFinding(finding: FindingFactory): Finding {
  return finding('error', 'replication-unmet', {
    what: 'Semi-synchronous replication is active, but no connected replica uses it.',
    consequence:
      'no lock can be acquired until the server stops waiting for a replica. After that, a failover can lose locks.',
    remedy: `bring the replicas back, or ${ENABLE_ON_REPLICAS}.`,
  })
}

/**
 * Checks how soon the server falls back from semi-synchronous to asynchronous replication when no replica
 * answers. After the fallback, commits succeed without being replicated, and clients get no warning.
 */
function checkSemiSyncFallback(
  settings: InfoFields,
  { prefix, waitSuffix }: (typeof SEMI_SYNC_VARIABLES)[number],
  finding: FindingFactory,
): readonly Finding[] {
  const timeoutMs = Number(settings.get(`${prefix}_timeout`) ?? Infinity)
  const fallsBackImmediately = settings.get(`${prefix}_${waitSuffix}`) === 'OFF'
  if (!fallsBackImmediately && timeoutMs >= SAFE_SEMI_SYNC_TIMEOUT_MS) return []
  const fallbackTimeText = fallsBackImmediately
    ? 'as soon as no replica is connected'
    : `after ${String(timeoutMs / 1_000)} s`
  return [
    finding('note', 'replication-fallback', {
      what: `Semi-synchronous replication stops waiting for replicas ${fallbackTimeText}.`,
      consequence: 'once the server stops waiting for replicas, a failover can lose locks.',
      remedy: `set ${prefix}_timeout longer than any expected outage, and ${prefix}_${waitSuffix} = ON. Every application's writes then stop while no replica answers.`,
    }),
  ]
}
