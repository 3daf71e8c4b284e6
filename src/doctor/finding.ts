/** All finding codes: see `docs/doctor.md`. Codes never change their meaning. */
export const FINDING_CODES = [
  'acl-channel',
  'acl-database',
  'acl-object',
  'acl-scripts',
  'acl-wait',
  'client-endless-retries',
  'client-hooks',
  'client-key-prefix',
  'client-no-reconnect',
  'client-no-resubscribe',
  'client-no-timeout',
  'client-offline-queue',
  'client-untold',
  'clock-offset',
  'cluster-incomplete',
  'command-missing',
  'commit-not-durable',
  'database-table',
  'ensemble-partial',
  'ensemble-path',
  'eviction',
  'eviction-latent',
  'fsync-late',
  'fsync-never',
  'keyspace-events',
  'member-count',
  'member-in-cluster',
  'member-same-data',
  'member-same-host',
  'member-same-server',
  'member-unknown',
  'memory-engine',
  'memory-full',
  'message-lost',
  'min-replicas-off',
  'min-replicas-unmet',
  'multi-primary',
  'no-persistence',
  'no-quorum',
  'no-replica',
  'not-primary',
  'not-told',
  'old-transaction',
  'path-foreign',
  'path-missing',
  'path-quota',
  'path-rights',
  'path-too-large',
  'persistence-failing',
  'read-only',
  'replica-behind',
  'replica-clock',
  'replica-priority',
  'replication-any',
  'replication-async',
  'replication-fallback',
  'replication-off',
  'replication-single',
  'replication-unmet',
  'session-cut',
  'session-short',
  'sharded-differs',
  'sharding-proxy',
  'snapshots-only',
  'subscriber-fails',
  'subscriber-off',
  'table-ambiguous',
  'table-engine',
  'table-grown',
  'table-missing',
  'table-rights',
  'table-row-security',
  'table-unfit',
  'table-unlogged',
  'trial-failed',
  'unreachable',
] as const

/** The code of a finding. */
export type FindingCode = (typeof FINDING_CODES)[number]

/**
 * `error`: locks fail or are lost in normal operation. `warning`: one fault (a restart, a failover) breaks
 * them. `note`: for information.
 */
export type FindingSeverity = 'note' | 'warning' | 'error'

/** One thing that was found. */
export interface Finding {
  /** Stable; `docs/doctor.md` lists all. */
  readonly code: FindingCode
  /** How serious it is. */
  readonly severity: FindingSeverity
  /** The server's address, or `client`, or which members. */
  readonly subject: string
  /** What was seen. */
  readonly what: string
  /** What it means for locks. */
  readonly consequence: string
  /** What to do. */
  readonly remedy: string
}

/** What a server is called in a report. */
export function serverLabel(address: string): string {
  return address === '' ? 'the server' : address
}

/** Formats milliseconds as a whole number, rounded up. */
export function formatMs(ms: number): string {
  return String(Math.ceil(ms))
}

/** The text fields of a finding. */
export type FindingText = Pick<Finding, 'what' | 'consequence' | 'remedy'>

/** Makes findings of one subject. */
export type FindingFactory = (severity: FindingSeverity, code: FindingCode, text: FindingText) => Finding

/** Returns a finding factory for a subject. */
export function findingFactory(subject: string): FindingFactory {
  return (severity, code, text) => ({ code, severity, subject, ...text })
}
