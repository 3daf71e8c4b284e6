import type { ClockReading, PrimaryFacts, ReplicaFacts } from '../../engine/facts.js'
import { whole, type Find, type Finding } from '../finding.js'

/** Checks the replicas' clocks, which apply after a failover. */
export function judgeReplicaClocks(
  { clock, replicas }: Pick<PrimaryFacts, 'clock' | 'replicas'>,
  toleranceMs: number,
  find: Find,
): readonly Finding[] {
  const compared = replicas.flatMap((replica) =>
    'why' in clock || 'why' in replica.clock
      ? []
      : judgeClock(
          { address: replica.address, ...apart(clock.value, replica.clock.value) },
          toleranceMs,
          find,
        ),
  )
  return [...compared, ...judgeSilent(replicas, find)]
}

function judgeSilent(replicas: readonly ReplicaFacts[], find: Find): readonly Finding[] {
  const silent = replicas.flatMap(({ address, clock }) =>
    'why' in clock ? [`${address} (${clock.why})`] : [],
  )
  if (silent.length === 0) return []
  return [
    find('note', 'not-told', {
      what: `Replicas that could not be asked from here: ${silent.join(', ')}.`,
      consequence: "not known: whether their clocks agree with their primary's.",
      remedy: 'run the doctor where they can be reached, or compare what TIME answers there.',
    }),
  ]
}

/** How far the second clock is ahead of the first. */
function apart(one: ClockReading, other: ClockReading): ClockReading {
  return {
    offsetMs: other.offsetMs - one.offsetMs,
    uncertaintyMs: other.uncertaintyMs + one.uncertaintyMs,
  }
}

function judgeClock(
  { address, offsetMs, uncertaintyMs }: ClockReading & { readonly address: string },
  toleranceMs: number,
  find: Find,
): readonly Finding[] {
  if (Math.abs(offsetMs) - uncertaintyMs <= toleranceMs) return []
  const words =
    offsetMs > 0
      ? (['ahead of', 'early, while still held: others get the same locks'] as const)
      : (['behind', 'late: the locks of dead holders stay locked for longer'] as const)
  return [
    find('warning', 'replica-clock', {
      what: `The clock of the replica ${address} is ${whole(Math.abs(offsetMs))} ms ${words[0]} its primary's (to within ${whole(uncertaintyMs)} ms); ${whole(toleranceMs)} ms are tolerated.`,
      consequence: `expiry times are replicated as timestamps: if this replica takes over, each lease expires that much too ${words[1]}.`,
      remedy: 'use NTP or chrony to sync the clocks of all servers.',
    }),
  ]
}

/** Checks that Sentinel may promote at least one replica. */
export function judgePriorities(
  { replicas }: Pick<PrimaryFacts, 'replicas'>,
  find: Find,
): readonly Finding[] {
  const known = replicas.flatMap(({ priority }) => ('value' in priority ? [priority.value] : []))
  if (known.length === 0 || known.length < replicas.length || known.some((priority) => priority > 0))
    return []
  return [
    find('warning', 'replica-priority', {
      what: `replica-priority is 0 at ${known.length === 1 ? 'the only replica' : `each of the ${String(known.length)} replicas`}.`,
      consequence:
        'Sentinel promotes no replica: while the primary is down nobody can acquire, and SENTINEL FAILOVER fails (NOGOODSLAVE).',
      remedy: 'CONFIG SET replica-priority 100 on the replicas that may take over.',
    }),
  ]
}
