/** The operations behind `holdfast.watch()`, which reports changes to keys of any type, by any client. */

/** Queries whether the server sends keyspace notifications. */
export interface WatchNotifications {
  readonly op: 'watch.notifications'
}

/**
 * The reply that says which keyspace notifications the server sends. `coverage` is `all` if it reports every
 * write and expiry, `some` if it reports only certain kinds, and `none` if notifications are off. It is
 * `unknown` if the server does not reveal its configuration.
 */
export interface WatchNotificationsReply {
  readonly coverage: 'all' | 'some' | 'unknown' | 'none'
}

/** Takes a snapshot of each of the keys. */
export interface WatchSnapshot {
  readonly op: 'watch.snapshot'
  /**
   * The keys to read. `Engine.batchKey` must return the same value for all of them, so that one command can
   * read them together.
   */
  readonly keys: readonly string[]
  /**
   * The size limit, in bytes, up to which a value is hashed in full. For a larger value, only a sample is
   * hashed.
   */
  readonly exactBytes: number
  /** The size up to which a sampled value also gets a `wholeHash`. */
  readonly wholeBytes: number
  /** The last `memo` of each key that is not known to have been written since. */
  readonly memos?: ReadonlyMap<string, string | undefined> | undefined
}

/** The type, fingerprint and TTL of a key at one point in time. */
export interface KeySnapshot {
  /** The Redis type of the value; undefined if the key does not exist. */
  readonly type: string | undefined
  /** A digest of the value. Equal values have equal fingerprints. */
  readonly fingerprint: string
  /** Whether the fingerprint covers the whole value rather than a sample. */
  readonly exact: boolean
  /** The remaining TTL; -1 if the key has none, and -2 if it does not exist. */
  readonly ttlMs: number
  /** A digest of the whole of a sampled value. It is renewed when the sample changes, and otherwise now and then. */
  readonly wholeHash?: string
  /** Set if a digest was costly. With it, the next snapshot may repeat that digest for a value that looks unchanged. */
  readonly memo?: string
}

/**
 * The reply to `watch.snapshot`, with the snapshots in the order of the keys. If the values are large, the
 * reply covers only the first keys (at least one), and the caller must request the remaining keys again.
 */
export interface WatchSnapshotReply {
  readonly snapshots: readonly KeySnapshot[]
}

/** Fetches one page of the keys that match a pattern, like Redis' SCAN. */
export interface WatchScan {
  readonly op: 'watch.scan'
  /** A Redis glob pattern. */
  readonly pattern: string
  /** The cursor from the last reply; `0` starts a scan. */
  readonly cursor: string
}

/** One page of matching keys. A cursor of `0` ends the scan. A key may be returned more than once. */
export interface WatchScanReply {
  readonly cursor: string
  readonly keys: readonly string[]
}

/** Reads a watch's checkpoints, which record the last handled state of each key. */
export interface WatchReadCheckpoints {
  readonly op: 'watch.readCheckpoints'
  readonly name: string
}

/** The reply to `watch.readCheckpoints`: all fields and values of the hash that stores the checkpoints. */
export interface WatchReadCheckpointsReply {
  readonly outcome: 'read'
  readonly checkpoints: ReadonlyMap<string, string>
}

/** Writes or deletes checkpoints of a watch. */
export interface WatchWriteCheckpoints {
  readonly op: 'watch.writeCheckpoints'
  readonly name: string
  /** The minimum time for which the checkpoints are kept from now on. */
  readonly ttlMs: number
  /**
   * The entries to write to the hash that stores the checkpoints, as `[field, value, field, value, …]`. An
   * empty value deletes its field.
   */
  readonly entries: readonly string[]
}

/** The reply to `watch.writeCheckpoints`. */
export interface WatchWriteCheckpointsReply {
  readonly outcome: 'marked'
}

/** The reply when the key that should store a watch's checkpoints holds unrelated data. */
export interface WatchWrongTypeReply {
  readonly outcome: 'wrongType'
  readonly key: string
}

/** Any operation that is used to watch keys. */
export type WatchOperation =
  | WatchNotifications
  | WatchSnapshot
  | WatchScan
  | WatchReadCheckpoints
  | WatchWriteCheckpoints

/** The reply to each {@link WatchOperation}. */
export interface WatchReplies {
  'watch.notifications': WatchNotificationsReply
  'watch.snapshot': WatchSnapshotReply
  'watch.scan': WatchScanReply
  'watch.readCheckpoints': WatchReadCheckpointsReply | WatchWrongTypeReply
  'watch.writeCheckpoints': WatchWriteCheckpointsReply | WatchWrongTypeReply
}
