import type { ReleaseOutcome } from '../../diagnostics.js'
import { groupBy } from '../../util/group-by.js'
import { HeldLease } from '../hold/lease.js'
import type { MemberLease } from './member.js'
import { newDelivery } from '../../engine/engine.js'
import type { ServerIdentifyReply } from '../../engine/operations.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Target } from '../targets/target.js'

/** How long the result of asking for a server's identity is cached, whether or not the server answered. */
const ASK_AGAIN_MS = 60_000

/** A lock, and the `Holdfast` whose servers store it. */
export interface Located {
  readonly runtime: CallRuntime
  readonly target: Target
}

interface Asked {
  readonly atMs: number
  readonly identity: Promise<ServerIdentifyReply | undefined>
}

const asked = new WeakMap<CallRuntime, Asked>()

/** Whether two members are one server, as far as they say. Never rejects. */
async function isOneServer(one: Located, other: Located): Promise<boolean> {
  const [mine, theirs] = await Promise.all([identify(one), identify(other)])
  if (mine !== undefined && theirs !== undefined) return mine.runId === theirs.runId
  // Fall back to the addresses, for example if the user may not ask for a server's identity.
  const [here, there] = [one, other].map(({ runtime }) => runtime.commands.engine.whereabouts?.address ?? '')
  return here !== '' && here === there
}

/** Fetches a server's identity; undefined if that fails. Never rejects. */
export function identify({ runtime, target }: Located): Promise<ServerIdentifyReply | undefined> {
  const { clock, commands } = runtime
  const before = asked.get(runtime)
  if (before !== undefined && clock.now() - before.atMs < ASK_AGAIN_MS) return before.identity
  const deadlineMs = clock.now() + commands.timeoutMs
  const operation = { op: 'server.identify', name: target.name } as const
  const identity = commands
    .send(operation, newDelivery(), { deadlineMs, keepAlive: false })
    .catch(() => undefined)
  asked.set(runtime, { atMs: clock.now(), identity })
  return identity
}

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
