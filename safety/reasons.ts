/** A loss that no lock can prevent, and the setting that avoids it. `excuses.ts` has the exact conditions. */
interface Reason {
  readonly what: string
  readonly why: string
  readonly closedBy: string
  /** Whether the loss can include grants. Otherwise it includes only renewals and releases. */
  readonly ofGrants: boolean
  /** Whether the loss only undoes recent releases, and so never takes a lock from its holder. */
  readonly ofReleases?: boolean
}

/** The replication lag allowed for: an unacknowledged write from this long before a failover may be lost. */
export const LAG_MS = 100

/** The known causes of data loss, keyed by the name that histories and reports use. */
export const EXPECTED = {
  removed: {
    what: 'keys removed by force, `FLUSHALL`, eviction or a restart without data',
    why: 'the holder finds out at its next renewal or its deadline',
    closedBy: '`noeviction`, `appendonly yes` and not using force',
    ofGrants: true,
  },
  alone: {
    what: 'writes to a primary that had lost its replicas',
    why: 'unless `acks` is a number, only connected replicas count',
    closedBy: '`acks` as a number for grants, and `min-replicas-to-write` on the servers for renewals',
    ofGrants: true,
  },
  split: {
    what: 'writes to an old primary that still runs after a failover, planned or not',
    why: 'it accepts writes until it learns of the failover',
    closedBy:
      '`acks` as a number for grants, and `min-replicas-to-write` as the number of replicas for renewals',
    ofGrants: true,
  },
  other: {
    what: 'grants confirmed only by a replica that was not promoted',
    why: 'by default, any one replica suffices',
    closedBy: '`acks` as the number of replicas',
    ofGrants: true,
  },
  uncounted: {
    what: 'grants made just after replicas returned',
    why: 'the replica count is cached for a second',
    closedBy: '`acks` as a number',
    ofGrants: true,
  },
  renewals: {
    what: 'renewals and releases that the new primary missed',
    why: 'they wait for no replica',
    closedBy:
      '`min-replicas-to-write` as the number of replicas, except for the last writes before the failover',
    ofGrants: false,
  },
  releases: {
    what: 'releases that had not reached the disk or the standby when PostgreSQL failed',
    why: 'the lock stays taken until it expires',
    closedBy: 'no setting; this delays the next grant, but never causes two holders',
    ofGrants: false,
    ofReleases: true,
  },
} as const satisfies Readonly<Record<string, Reason>>

/** A cause of data loss that can explain an overlap. */
export type Cause = keyof typeof EXPECTED

/** Why a server's last writes were rolled back. */
export type Why = Exclude<Cause, 'removed'>

/** The faults that only remove keys. They delay no renewal. */
export const REMOVALS = {
  force: 'locks released by force',
  flush: 'FLUSHALL',
  evict: 'keys evicted (allkeys-random)',
} as const
