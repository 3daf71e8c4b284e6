/** Failover findings shared by all databases. */
import type { FindingFactory, Finding } from '../finding.js'

/** There is no replica to fail over to. */
export function noReplica(finding: FindingFactory): Finding {
  return finding('note', 'no-replica', {
    what: 'The server has no replica that it knows of.',
    consequence:
      'while it is down nobody can acquire. A provider may replicate its disk instead, which the doctor cannot detect.',
    remedy: 'add a replica, unless this is intended.',
  })
}

/** A promoted replica may lack the latest grants. */
export function asyncReplication(
  { count, what, remedy }: { readonly count: number; readonly what: string; readonly remedy: string },
  finding: FindingFactory,
): Finding {
  return finding('warning', 'replication-async', {
    what: `There ${count === 1 ? 'is one replica' : `are ${String(count)} replicas`}, and ${what}.`,
    consequence:
      'a replica that takes over may not know of the last grants: others get the same locks while their holders work.',
    remedy: `${remedy}; or protect the data with fencedLock or lease.confirm().`,
  })
}
