/** Replicas, and how many of them a grant waits for. */
import type { ProbeResult, InfoFields } from '../../engine/facts.js'
import { listedReplicas, type ListedReplicas } from '../../engine/replicas.js'
import type { ResolvedReplication } from '../../options/replication-options.js'
import type { FindingFactory, Finding } from '../finding.js'

/** A server's replication state and settings. */
export interface ReplicationFacts {
  readonly info: InfoFields
  readonly minReplicas: ProbeResult<string> | undefined
  readonly wait: ProbeResult<true>
  readonly replication: ResolvedReplication
}

/** Checks the connected replicas against the `replication` option. */
export function checkReplication(facts: ReplicationFacts, finding: FindingFactory): readonly Finding[] {
  const { info, replication } = facts
  if (!info.has('role')) return []
  if (info.get('role') !== 'master') return [notPrimary(finding, info)]
  const listed = listedReplicas(info)
  const replicas = listed.online + listed.syncing.length
  const acks = typeof replication.acks === 'number' ? replication.acks : 0
  if (replicas === 0 && acks === 0) return [...checkMinReplicas(facts, replicas, finding), noReplica(finding)]
  return [
    ...checkMinReplicas(facts, replicas, finding),
    ...checkSyncState(listed, finding),
    ...checkAcks(replication, listed, finding),
    ...checkWaitPermission(facts, finding),
  ]
}

function notPrimary(finding: FindingFactory, info: InfoFields): Finding {
  const primary = `${info.get('master_host') ?? '?'}:${info.get('master_port') ?? '?'}`
  return finding('error', 'not-primary', {
    what: `This is a replica (of ${primary}).`,
    consequence:
      'it accepts no writes: every acquire fails, or waits until there is a primary at this address.',
    remedy: 'connect to the primary, preferably through its Sentinels or with a cluster client.',
  })
}

function noReplica(finding: FindingFactory): Finding {
  return finding('note', 'no-replica', {
    what: 'There is no replica.',
    consequence: 'locks are lost if this machine is lost, and nobody can acquire while it is down.',
    remedy:
      'nothing, if that is acceptable; otherwise use replicas with Sentinel or a cluster, or a red lock over several servers.',
  })
}

function checkMinReplicas(
  { info, minReplicas }: ReplicationFacts,
  replicas: number,
  finding: FindingFactory,
): readonly Finding[] {
  // INFO has this field only when min-replicas-to-write is in effect.
  const inSync = info.get('min_slaves_good_slaves')
  if (inSync === undefined) return replicas === 0 ? [] : [minReplicasOff(finding)]
  const required = minReplicas !== undefined && 'value' in minReplicas ? Number(minReplicas.value) : 1
  if (Number(inSync) >= required) return []
  return [
    finding('error', 'min-replicas-unmet', {
      what: `min-replicas-to-write is ${String(required)}, and ${inSync} replicas are in sync.`,
      consequence: 'every write is refused (NOREPLICAS): nobody can acquire, renew or release.',
      remedy: 'bring the replicas back, or lower min-replicas-to-write.',
    }),
  ]
}

function minReplicasOff(finding: FindingFactory): Finding {
  return finding('warning', 'min-replicas-off', {
    what: 'min-replicas-to-write is 0 (or min-replicas-max-lag is).',
    consequence:
      'a primary that is cut off from its replicas keeps granting locks to clients that still reach it, while another one takes over and grants the same locks.',
    remedy:
      'CONFIG SET min-replicas-to-write 1 and min-replicas-max-lag 10: then an isolated primary stops after that time. It also stops when all replicas are down.',
  })
}

function checkSyncState({ syncing }: ListedReplicas, finding: FindingFactory): readonly Finding[] {
  if (syncing.length === 0) return []
  return [
    finding('warning', 'replica-behind', {
      what: `Not in sync: ${syncing.join(', ')}.`,
      consequence: 'grants do not reach it; if it takes over, they are forgotten.',
      remedy: 'wait until it has synced with the primary, or see its log.',
    }),
  ]
}

function checkAcks(
  { acks }: ResolvedReplication,
  { online: replicas, syncing }: ListedReplicas,
  finding: FindingFactory,
): readonly Finding[] {
  if (acks === 0)
    return [
      finding('warning', 'replication-off', {
        what: `There are ${String(replicas + syncing.length)} replicas, and the option replication is { acks: 0 }.`,
        consequence:
          'a replica that takes over may not know of the latest grants: others get the same locks.',
        remedy: "leave the option out ('any'), or set 'majority' or 'all'.",
      }),
    ]
  if (typeof acks === 'number' && acks > replicas)
    return [
      finding('error', 'replication-unmet', {
        what: `The option replication asks for ${String(acks)} replicas, and ${String(replicas)} are in sync.`,
        consequence: 'nothing is granted: each acquire ends with a ReplicationError.',
        remedy:
          "bring the replicas back, or ask for fewer, or for 'majority' or 'all', which count the available replicas.",
      }),
    ]
  if (replicas === 1 && syncing.length === 0)
    return [
      finding('note', 'replication-single', {
        what: 'There is one replica, and every grant waits for it.',
        consequence:
          'while it is frozen or cut off nothing is granted, until the primary drops it (repl-timeout).',
        remedy: "add a second replica, with 'any' or 'majority'; or lower repl-timeout.",
      }),
    ]
  // The primary counts towards the majority.
  const confirming = acks === 'majority' ? Math.floor((replicas + 1) / 2) : acks
  if (replicas < 2 || acks === 'all' || (typeof acks === 'number' && acks >= replicas)) return []
  return [
    finding('note', 'replication-any', {
      what: `There are ${String(replicas)} replicas, and a grant waits for ${String(confirming)} of them.`,
      consequence: 'a replica that takes over without having confirmed a grant does not know of it.',
      remedy: "{ acks: 'all' } where that matters; then one slow replica slows all grants.",
    }),
  ]
}

function checkWaitPermission(
  { wait, replication }: ReplicationFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('value' in wait || replication.acks === 0) return []
  return [
    finding(replication.explicit ? 'error' : 'warning', 'acl-wait', {
      what: `WAIT is refused: ${wait.why}`,
      consequence: replication.explicit
        ? 'nothing is granted, because the option replication was given.'
        : 'grants wait for no replica: one that takes over may not know of the latest of them.',
      remedy: 'allow the user +wait.',
    }),
  ]
}
