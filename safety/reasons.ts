/** A loss that no lock can prevent, and the setting that closes it. `excuses.ts` has the exact conditions. */
interface Reason {
  readonly what: string
  readonly why: string
  readonly closedBy: string
  /** It may take a grant; if not, only the confirmation of what was granted before. */
  readonly ofGrants: boolean
  /** It takes nothing from anybody, and only brings back what was released a moment before. */
  readonly ofReleases?: boolean
}

/** What waits for no replica may be missing on one that takes over so much later. */
export const LAG_MS = 100

/** By the word that stands in the history. */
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
    what: 'writes to an old primary that still runs after a switch, planned or not',
    why: 'it accepts writes until it learns of the switch',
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
    closedBy: '`min-replicas-to-write` as the number of replicas, except for the very last',
    ofGrants: false,
  },
  releases: {
    what: 'releases that had not reached the disk or the standby when PostgreSQL failed',
    why: 'the lock stays taken until it expires',
    closedBy: 'nothing: it costs time, and never gives a lock twice',
    ofGrants: false,
    ofReleases: true,
  },
} as const satisfies Readonly<Record<string, Reason>>

/** What can explain an overlap. */
export type Cause = keyof typeof EXPECTED

/** Why a server's last writes were rolled back. */
export type Why = Exclude<Cause, 'removed'>

/** The faults that only remove keys. They delay no renewal. */
export const REMOVALS = {
  force: 'locks taken away by force',
  flush: 'FLUSHALL',
  evict: 'keys evicted (allkeys-random)',
} as const
