import type { ReleaseOutcome } from '../../diagnostics.js'
import { groupBy } from '../../util/objects.js'
import { isOneServer, type Located } from './same-server.js'
import { HeldLease } from '../hold/lease.js'
import type { MemberLease } from './member.js'

/** The outcome of releasing one member of a group. */
export interface Ended {
  readonly lease: MemberLease
  readonly outcome: ReleaseOutcome
}

/** An owner that was freed, and where. */
export interface Freed {
  readonly owner: string
  readonly home: Located
}

/**
 * Corrects the release outcomes of members that share one key on one server, as is common in development. The
 * first release removes the owner for all of them, and the others find nothing. Servers are asked for their
 * identity only in that case. `others` lists released owners that never joined the lease. Never rejects.
 */
export function endedAsOne(all: readonly Ended[], others: readonly Freed[] = []): Promise<readonly Ended[]> {
  const released = all.flatMap(({ outcome, lease }) =>
    outcome === 'released' && lease instanceof HeldLease ? lease : [],
  )
  const freed = groupBy<Freed, string>([...released, ...others], ({ home }) => home.target.name)
  return Promise.all(
    all.map(async (ended) => {
      const { lease, outcome } = ended
      if ((outcome !== 'stolen' && outcome !== 'expired') || !(lease instanceof HeldLease)) return ended
      const same = (freed.get(lease.home.target.name) ?? []).map((other) => haveOneKey(lease, other))
      return (await Promise.all(same)).includes(true) ? { ...ended, outcome: 'released' as const } : ended
    }),
  )
}

async function haveOneKey(one: HeldLease, other: Freed): Promise<boolean> {
  const [here, there] = [one.home, other.home]
  // With two leases on the same `Holdfast`, the later one was taken because the earlier one really was lost.
  if (one.owner !== other.owner || here.runtime === there.runtime) return false
  return isOneServer(here, there)
}
