/**
 * A witness is whoever decides failovers, and so may write off a missing replica. docs/design/redis-replication.md has
 * the rule, its timing assumptions and the argument for its safety.
 */
import type { InfoFields } from '../../../../engine/facts.ts'
import type { ReplicaCounts } from '../../../../engine/replicas.ts'

/**
 * A silent replica is written off once the primary and the voters have been in touch this much later. Those behind one
 * cut fall silent together, so a single cut does not open such a gap.
 */
export const SILENCE_MARGIN_MS = 2_000

/** A replica that has been online for this long without confirming a write is loading a snapshot. */
const MAX_UNCONFIRMED_MS = 4_000

/** What this process knows about the replicas of a primary when it asks a witness. */
export interface Question {
  /** A key that the primary serves. */
  readonly key: string
  /** The primary's answer to INFO. */
  readonly info: InfoFields
  /** How many of the listed replicas have confirmed a write. */
  readonly inSync: number
  /** How many of those have reported to the primary just now. */
  readonly prompt: number
  /** How many replicas the primary is known to have had. */
  readonly known: number
  /** Whether fewer replicas are online or in sync than at the previous reading. */
  readonly hasJustLostReplica: boolean
}

/** A witness's answer. */
export interface Testimony {
  /** How many replicas the primary has had. While that many are prompt, there is no need to ask again. */
  readonly known: number
  /** How many replicas could take over. */
  readonly promotable: number
}

/** The addresses of the servers that were silent when a witness was last asked. */
export interface SilentServers {
  readonly replicas: readonly string[]
  readonly sentinels?: readonly string[]
}

/** The Sentinels, or the other primaries of a cluster. */
export interface Witness {
  silent?: SilentServers | undefined
  /** Resolves to `absent` if there is no such witness or it refuses, and to `silent` if it cannot be reached. */
  ask(question: Question): Promise<Testimony | 'absent' | 'silent'>
  /** Closes the witness's connections. They open again when it is asked. */
  close?(): void
}

/** How many of a voter's peers must side with it, so that the rest cannot elect a new primary. */
export function peersToBlockElection(peerCount: number): number {
  return Math.floor(peerCount / 2)
}

/**
 * Counts the replicas that have confirmed nothing yet, but may do so at any moment. `unconfirmedMs` is for how long the
 * primary has listed one. They may as well be loading a snapshot, which a new process cannot know. So beside a replica
 * that is in sync, they count only with `needsAll`.
 */
export function countJoining(
  { online, inSync }: ReplicaCounts,
  unconfirmedMs: number,
  needsAll: boolean,
): number {
  return unconfirmedMs <= MAX_UNCONFIRMED_MS && (inSync === 0 || needsAll) ? online - inSync : 0
}
