import type { ClockReading, PrimaryFacts, ReplicaFacts } from '../../engine/facts.js'
import { formatMs, type FindingFactory, type Finding } from '../finding.js'

/** Checks the replicas' clocks, which apply after a failover. */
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
  return [...offsetFindings, ...checkUnreadClocks(replicas, finding)]
}

function checkUnreadClocks(replicas: readonly ReplicaFacts[], finding: FindingFactory): readonly Finding[] {
  const unread = replicas.flatMap(({ address, clock }) =>
    'why' in clock ? [`${address} (${clock.why})`] : [],
  )
  if (unread.length === 0) return []
  return [
    finding('note', 'not-told', {
      what: `Replicas that could not be asked from here: ${unread.join(', ')}.`,
      consequence: "not known: whether their clocks agree with their primary's.",
      remedy: 'run the doctor where they can be reached, or compare what TIME answers there.',
    }),
  ]
}

/** How far the second clock is ahead of the first. */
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
  const words =
    offsetMs > 0
      ? (['ahead of', 'early, while still held: others get the same locks'] as const)
      : (['behind', 'late: the locks of dead holders stay locked for longer'] as const)
  return [
    finding('warning', 'replica-clock', {
      what: `The clock of the replica ${address} is ${formatMs(Math.abs(offsetMs))} ms ${words[0]} its primary's (to within ${formatMs(uncertaintyMs)} ms); ${formatMs(toleranceMs)} ms are tolerated.`,
      consequence: `expiry times are replicated as timestamps: if this replica takes over, each lease expires that much too ${words[1]}.`,
      remedy: 'use NTP or chrony to sync the clocks of all servers.',
    }),
  ]
}

/** Checks that Sentinel may promote at least one replica. */
export function checkReplicaPriorities(
  { replicas }: Pick<PrimaryFacts, 'replicas'>,
  finding: FindingFactory,
): readonly Finding[] {
  const known = replicas.flatMap(({ priority }) => ('value' in priority ? [priority.value] : []))
  if (known.length === 0 || known.length < replicas.length || known.some((priority) => priority > 0))
    return []
  return [
    finding('warning', 'replica-priority', {
      what: `replica-priority is 0 at ${known.length === 1 ? 'the only replica' : `each of the ${String(known.length)} replicas`}.`,
      consequence:
        'Sentinel promotes no replica: while the primary is down nobody can acquire, and SENTINEL FAILOVER fails (NOGOODSLAVE).',
      remedy: 'CONFIG SET replica-priority 100 on the replicas that may take over.',
    }),
  ]
}
