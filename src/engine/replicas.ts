/** Parses the replicas that a Redis primary lists in `INFO replication`. */
import type { InfoFields } from './facts.js'

/**
 * The replicas that a primary lists in INFO. The `connected_slaves` field is not used to count them, because
 * it also counts clients that only download a snapshot.
 */
export interface ListedReplicas {
  /** The number of replicas that are replicating or loading a received snapshot. WAIT counts only these. */
  readonly online: number
  /** The addresses of the replicas that have not yet received their initial snapshot. */
  readonly syncing: readonly string[]
}

/** Extracts the replicas from the fields of INFO. */
export function listedReplicas(info: InfoFields): ListedReplicas {
  const lines = [...info].filter(([name, line]) => /^slave\d+$/.test(name) && line.includes('state='))
  const online = lines.filter(([, line]) => /\bstate=online\b/.test(line))
  const syncing = lines.filter((line) => !online.includes(line)).map(([, line]) => parseReplicaAddress(line))
  // With dual-channel replication, Valkey lists a syncing replica twice.
  return { online: online.length, syncing: [...new Set(syncing)] }
}

/** Whether INFO neither lists a replica nor says that there is none, as behind Envoy. */
export function hidesReplicas(info: InfoFields): boolean {
  if (info.get('connected_slaves') === '0') return false
  const { online, syncing } = listedReplicas(info)
  return online + syncing.length === 0
}

/** Returns the addresses of the online replicas, which a failover may promote. */
export function replicaAddresses(info: InfoFields): readonly string[] {
  const lines = [...info].filter(([name, line]) => /^slave\d+$/.test(name) && line.includes('state=online'))
  return [...new Set(lines.map(([, line]) => parseReplicaAddress(line)))]
}

function parseReplicaAddress(line: string): string {
  return /ip=([^,]*),port=(\d+)/.exec(line)?.slice(1).join(':') ?? line
}
