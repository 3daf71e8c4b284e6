/** Failover findings shared by all databases. */
import type { FindingFactory, Finding } from '../finding.ts'

/** Creates the finding for a server that has no replica to fail over to. */
export function noReplicaFinding(finding: FindingFactory): Finding {
  return finding('note', 'no-replica', {
    what: 'The server reports no replica.',
    consequence:
      'no lock can be acquired while the server is down. If your hosting provider replicates the server’s disk, the doctor cannot detect that.',
    remedy: 'add a replica, unless this is intended.',
  })
}

/** Creates the finding for a server whose commits do not wait for its replicas. */
export function asyncReplicationFinding(
  { count, what, remedy }: { readonly count: number; readonly what: string; readonly remedy: string },
  finding: FindingFactory,
): Finding {
  return finding('warning', 'replication-async', {
    what: `There ${count === 1 ? 'is one replica' : `are ${String(count)} replicas`}, and ${what}.`,
    consequence:
      'a promoted replica may lack the latest grants, so locks that are still held can be granted again.',
    remedy: `${remedy}. Every application's commits then wait for a replica, so run two. Or protect data in this database with lease.confirm(). Fencing protects only data that does not fail over with the lock.`,
  })
}
