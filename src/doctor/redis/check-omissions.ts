/** Reports the facts that a managed service or a proxy leaves out of its replies. The other checks skip them. */
import type { InfoFields, PrimaryFacts } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'

/** For each topic, the fields that its check reads and that Redis itself always reports. */
type FieldsByTopic = Readonly<Record<string, readonly string[]>>

const SERVER_FIELDS: FieldsByTopic = { eviction: ['maxmemory_policy'], persistence: ['aof_enabled'] }
const REPLICA_FIELDS: FieldsByTopic = { ...SERVER_FIELDS, 'whether it can be promoted': ['slave_priority'] }
const PRIMARY_FIELDS: FieldsByTopic = {
  ...SERVER_FIELDS,
  'free memory': ['maxmemory', 'used_memory'],
  'failed saves': ['rdb_last_bgsave_status', 'aof_last_write_status', 'aof_last_bgrewrite_status'],
  replication: ['role'],
}
const CLUSTER_FIELDS: FieldsByTopic = { "the cluster's slots": ['cluster_state', 'cluster_slots_ok'] }

/** Checks that the replies of a primary and its replicas are complete. */
export function checkOmissions(
  { info, cluster, replicas }: PrimaryFacts,
  isCluster: boolean,
  finding: FindingFactory,
): readonly Finding[] {
  const check = (
    source: string,
    fields: InfoFields | undefined,
    expected: FieldsByTopic,
  ): readonly Finding[] => {
    const isOmitted = (name: string): boolean => fields?.has(name) !== true
    const gaps = Object.entries(expected).filter(([, names]) => names.some(isOmitted))
    if (gaps.length === 0) return []
    return [
      finding('note', 'not-told', {
        what: `${source} does not report ${gaps.flatMap(([, names]) => names.filter(isOmitted)).join(', ')}.`,
        consequence: `the doctor could not check: ${gaps.map(([topic]) => topic).join('; ')}.`,
        remedy: 'check these on the server or with your provider.',
      }),
    ]
  }
  // A primary that refuses INFO and a replica that cannot be reached have findings of their own.
  return [
    ...('value' in info ? check('INFO', info.value, PRIMARY_FIELDS) : []),
    ...(isCluster
      ? check('CLUSTER INFO', 'value' in cluster ? cluster.value : undefined, CLUSTER_FIELDS)
      : []),
    ...replicas
      .filter(({ clock }) => 'value' in clock)
      .flatMap((replica) => check(`The replica ${replica.address}`, replica.info, REPLICA_FIELDS)),
  ]
}
