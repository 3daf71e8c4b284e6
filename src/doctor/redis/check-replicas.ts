import type { ClockReading, PrimaryFacts, ReplicaFacts } from '../../engine/facts.ts'
import { formatMs, type FindingFactory, type Finding } from '../finding.ts'
import { ENABLE_AOF_REMEDY, NO_EVICTION_REMEDY } from '../remedies.ts'

/**
 * Compares each replica's clock with the primary's. After a failover, the replica's clock decides when leases
 * expire.
 */
export function checkReplicaClocks(
  { clock, replicas }: Pick<PrimaryFacts, 'clock' | 'replicas'>,
  toleranceMs: number,
  finding: FindingFactory,
): readonly Finding[] {
  const offsetFindings = replicas.flatMap((replica) =>
    'why' in clock || 'why' in replica.clock
      ? []
      : checkReplicaClock(
          { address: replica.address, ...relativeOffset(clock.value, replica.clock.value) },
          toleranceMs,
          finding,
        ),
  )
  return [...offsetFindings, ...checkUnreachableReplicas(replicas, finding)]
}

function checkUnreachableReplicas(
  replicas: readonly ReplicaFacts[],
  finding: FindingFactory,
): readonly Finding[] {
  const unreachableReplicas = replicas.flatMap(({ address, clock }) =>
    'why' in clock ? [`${address} (${clock.why})`] : [],
  )
  if (unreachableReplicas.length === 0) return []
  return [
    finding('note', 'not-told', {
      what: `These replicas could not be queried from this host: ${unreachableReplicas.join(', ')}.`,
      consequence: "the doctor could not check their settings, or compare their clocks with the primary's.",
      remedy: 'run the doctor on a host that can reach them, or compare the output of TIME on each server.',
    }),
  ]
}

/** Returns how far the replica's clock is ahead of the primary's. */
function relativeOffset(primary: ClockReading, replica: ClockReading): ClockReading {
  return {
    offsetMs: replica.offsetMs - primary.offsetMs,
    uncertaintyMs: replica.uncertaintyMs + primary.uncertaintyMs,
  }
}

function checkReplicaClock(
  { address, offsetMs, uncertaintyMs }: ClockReading & { readonly address: string },
  toleranceMs: number,
  finding: FindingFactory,
): readonly Finding[] {
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  const [direction, effect] =
    offsetMs > 0
      ? (['ahead of', 'leases expire too early, so locks that are still held can be granted again'] as const)
      : ([
          'behind',
          'leases expire too late, so the locks of crashed holders stay locked for longer',
        ] as const)
  return [
    finding('warning', 'replica-clock', {
      what: `The clock of the replica ${address} is ${formatMs(Math.abs(offsetMs))} ms ${direction} its primary's (±${formatMs(uncertaintyMs)} ms); clockTolerance is ${formatMs(toleranceMs)} ms.`,
      consequence: `expiry times are replicated as timestamps: if this replica takes over, ${effect}.`,
      remedy:
        "use NTP or chrony to sync the clocks of all servers. Correct a server's clock gradually, because a step forward ends leases early.",
    }),
  ]
}

/** Checks a replica's eviction and persistence. These are notes, because it may never be promoted. */
export function checkReplicaSettings(
  { address, info }: ReplicaFacts,
  finding: FindingFactory,
): readonly Finding[] {
  const policy = info?.get('maxmemory_policy') ?? 'noeviction'
  return [
    policy !== 'noeviction' &&
      finding('note', 'replica-settings', {
        what: `maxmemory-policy is ${policy} on the replica ${address}.`,
        consequence: 'if it takes over and reaches maxmemory, it evicts locks that are still held.',
        remedy: NO_EVICTION_REMEDY,
      }),
    info?.get('aof_enabled') === '0' &&
      finding('note', 'replica-settings', {
        what: `appendonly is no on the replica ${address}.`,
        consequence: 'if it takes over and then restarts, it can lose locks that are still held.',
        remedy: ENABLE_AOF_REMEDY,
      }),
  ].filter((item) => item !== false)
}

/** Checks that Sentinel may promote at least one replica. */
export function checkReplicaPriorities(
  { replicas }: Pick<PrimaryFacts, 'replicas'>,
  finding: FindingFactory,
): readonly Finding[] {
  const knownPriorities = replicas.flatMap(({ priority }) => ('value' in priority ? [priority.value] : []))
  if (
    knownPriorities.length === 0 ||
    knownPriorities.length < replicas.length ||
    knownPriorities.some((priority) => priority > 0)
  )
    return []
  return [
    finding('warning', 'replica-priority', {
      what: `replica-priority is 0 on ${knownPriorities.length === 1 ? 'the only replica' : `each of the ${String(knownPriorities.length)} replicas`}.`,
      consequence:
        'Sentinel cannot promote a replica: no lock can be acquired while the primary is down, and SENTINEL FAILOVER fails (NOGOODSLAVE).',
      remedy:
        'CONFIG SET replica-priority 100 on the replicas that may take over, and put the same in their configuration.',
    }),
  ]
}
