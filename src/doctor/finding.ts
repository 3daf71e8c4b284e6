/**
 * Every code that a finding can have. A code never changes its meaning.
 * @category Inspect and monitor
 */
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
  'client-timeout-closes',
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
  'file-sharing',
  'fsync-late',
  'fsync-never',
  'keyspace-events',
  'login-cached',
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
  'no-release-on-exit',
  'no-replica',
  'no-witness',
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
  'replica-settings',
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
  'table-exposed',
  'table-grown',
  'table-missing',
  'table-published',
  'table-rights',
  'table-row-security',
  'table-unfit',
  'table-unlogged',
  'trial-failed',
  'unreachable',
] as const

/** A stable identifier for a kind of finding. */
export type FindingCode = (typeof FINDING_CODES)[number]

/**
 * How serious a finding is.
 *
 * - `error`: locks fail or can be lost in normal operation.
 * - `warning`: a single fault, such as a restart or a failover, can break locks.
 * - `note`: a trade-off, or something that could not be checked.
 */
export type FindingSeverity = 'note' | 'warning' | 'error'

/** A problem or observation that the doctor reports, with its consequence and remedy. */
export interface Finding {
  /** A stable identifier for this kind of finding. {@link FINDING_CODES} lists all codes. */
  readonly code: FindingCode
  /** How serious the finding is. */
  readonly severity: FindingSeverity
  /** What the finding is about: a server's address, `client`, `memory`, or members of a red lock. */
  readonly subject: string
  /** The fact that the doctor observed. */
  readonly what: string
  /** How that fact affects locks. */
  readonly consequence: string
  /** The recommended action. */
  readonly remedy: string
}

/** Returns the name to show for a server: its address, or "the server" if the address is unknown. */
export function serverLabel(address: string): string {
  return address === '' ? 'the server' : address
}

/** Formats milliseconds as a whole number, rounded up. */
export function formatMs(ms: number): string {
  return String(Math.ceil(ms))
}

/** The text fields of a finding. */
export type FindingText = Pick<Finding, 'what' | 'consequence' | 'remedy'>

/**
 * A function that creates a finding. The finding's subject, such as a server's address, was fixed when
 * `findingFactory` returned the function.
 */
export type FindingFactory = (severity: FindingSeverity, code: FindingCode, text: FindingText) => Finding

/** Returns a function that creates findings about `subject`, such as a server's address. */
export function findingFactory(subject: string): FindingFactory {
  return (severity, code, text) => ({ code, severity, subject, ...text })
}
