/**
 * Describes one way in which a server can lose lock data, and the setting that prevents the loss.
 * `excuses.ts` decides when such a loss explains a violation.
 */
interface CauseDescription {
  readonly description: string
  readonly why: string
  readonly remedy: string
  /**
   * Whether this kind of failure can lose a lock acquisition. If false, it can lose only renewals and
   * releases.
   */
  readonly losesGrants: boolean
  /**
   * Whether this kind of failure can lose only releases. A released lock may then reappear on the server, but
   * a held lock never disappears.
   */
  readonly onlyUndoesReleases?: boolean
}

/** The assumed maximum replication lag: an unacknowledged write from this long before a failover may be lost. */
export const REPLICATION_LAG_MS = 100

/** A witness writes off a replica no sooner than this after it has stopped following its primary. */
export const WRITE_OFF_MS = 2_000

/** The known causes of data loss, keyed by the name that histories and reports use. */
export const CAUSES = {
  forced: {
    description: 'locks released by force',
    why: 'the holder finds out at its next renewal or check',
    remedy: 'not using force',
    losesGrants: true,
  },
  flushed: {
    description: 'keys removed by `FLUSHALL`',
    why: 'the holder finds out at its next renewal or check',
    remedy: 'not flushing a server that has locks',
    losesGrants: true,
  },
  evicted: {
    description: 'keys that a full server evicted',
    why: 'a process refuses new locks only once its readings show the evictions',
    remedy: '`noeviction`',
    losesGrants: true,
  },
  restarted: {
    description: 'keys lost in a restart without data',
    why: 'the pause after a restart protects only leases, and only from processes that notice the restart',
    remedy: '`appendonly yes`',
    losesGrants: true,
  },
  alone: {
    description: 'writes to a primary that had lost its replicas',
    why: 'behind one address, only connected replicas count',
    remedy: '`acks` as a number',
    losesGrants: true,
  },
  split: {
    description: 'writes to an old primary that still runs after a failover, planned or not',
    why: 'it accepts writes until it learns of the failover',
    remedy: '`acks` as the number of replicas',
    losesGrants: true,
  },
  other: {
    description: 'grants confirmed only by a replica that was not promoted',
    why: 'behind one address, a majority of the servers suffices',
    remedy: '`acks` as the number of replicas',
    losesGrants: true,
  },
  uncounted: {
    description: 'grants made just after replicas returned',
    why: 'the replica count is cached for a second',
    remedy: '`acks` as a number',
    losesGrants: true,
  },
  renewals: {
    description: 'renewals and releases that the new primary missed',
    why: 'behind one address, renewals wait only for a majority of the servers, and releases for no replica',
    remedy: '`acks` as the number of replicas',
    losesGrants: false,
  },
  'written-off': {
    description: 'writes that a replica missed after a witness had written it off',
    why: 'it was promoted before it had caught up',
    remedy: '`acks` as the number of replicas',
    losesGrants: true,
  },
  unconfirmed: {
    description: 'releases and latch changes that the new primary missed',
    why: 'releases and count-downs wait for no replica, and others can read a new latch before it is confirmed',
    remedy: 'no setting; a latch can open early, but no lock or permit gets two holders',
    losesGrants: false,
  },
  releases: {
    description: 'releases that had not reached the disk or the standby when PostgreSQL failed',
    why: 'the lock stays taken until it expires',
    remedy: 'no setting; this delays the next grant, but never causes two holders',
    losesGrants: false,
    onlyUndoesReleases: true,
  },
} as const satisfies Readonly<Record<string, CauseDescription>>

/** The name of a kind of server data loss that can explain why two callers held a lock at once. */
export type Cause = keyof typeof CAUSES

/** The reason why keys disappeared from a server. */
export type RemovalCause = Extract<Cause, 'forced' | 'flushed' | 'evicted' | 'restarted'>

/** The reason why a server lost its most recent writes, for example in a failover. */
export type RollbackCause = Exclude<Cause, RemovalCause>

/** The display names of the injected faults that delete keys but leave the server reachable. */
export const REMOVAL_FAULT_NAMES = {
  force: 'locks released by force',
  flush: 'FLUSHALL',
  evict: 'keys evicted (allkeys-random)',
} as const
