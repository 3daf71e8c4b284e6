/** Watching data: keys of any type, whoever writes them. */

/** Asks whether the engine tells of writes. */
export interface WatchNotifications {
  readonly op: 'watch.notifications'
}

/**
 * Which writes the engine notifies of: `all` writes and expiries, `some` kinds, or `none`. It is `unknown` if the
 * server does not say.
 */
export interface WatchNotificationsReply {
  readonly coverage: 'all' | 'some' | 'unknown' | 'none'
}

/** Looks at keys. */
export interface WatchSnapshot {
  readonly op: 'watch.snapshot'
  /** The keys must all have the same `Engine.batchKey`. */
  readonly keys: readonly string[]
  /** Values up to this size are read whole. */
  readonly exactBytes: number
}

/** A key at one moment. */
export interface KeySnapshot {
  /** The type; undefined: there is no such key. */
  readonly type: string | undefined
  /** A fingerprint, which is equal for equal values. */
  readonly fingerprint: string
  /** Whether the mark covers the whole value, and not only a sample. */
  readonly exact: boolean
  /** The rest of the key's life; -1: without end. */
  readonly ttlMs: number
}

/** One look for each key in turn; fewer, but at least one, where the values were large: ask again for the rest. */
export interface WatchSnapshotReply {
  readonly snapshots: readonly KeySnapshot[]
}

/** Takes a step through all keys. */
export interface WatchScan {
  readonly op: 'watch.scan'
  /** In Redis' glob syntax. */
  readonly pattern: string
  /** The cursor from the last reply; `0` starts a scan. */
  readonly cursor: string
}

/** Keys that fit; cursor `0`: that was all. A key may come twice. */
export interface WatchScanReply {
  readonly cursor: string
  readonly keys: readonly string[]
}

/** Reads what was handled. */
export interface WatchReadCheckpoints {
  readonly op: 'watch.readCheckpoints'
  readonly name: string
}

/** What was handled: a text for each field. */
export interface WatchReadCheckpointsReply {
  readonly outcome: 'read'
  readonly checkpoints: ReadonlyMap<string, string>
}

/** Notes what was handled. */
export interface WatchWriteCheckpoints {
  readonly op: 'watch.writeCheckpoints'
  readonly name: string
  /** How long the notes live from now on, at least. */
  readonly ttlMs: number
  /** Field and text in turn; an empty text removes the field. */
  readonly entries: readonly string[]
}

/** What `watch.mark` answers. */
export interface WatchWriteCheckpointsReply {
  readonly outcome: 'marked'
}

/** There is something else under the key of the notes. */
export interface WatchWrongTypeReply {
  readonly outcome: 'foreign'
  readonly key: string
}

/** The operations of watching. */
export type WatchOperation =
  WatchNotifications | WatchSnapshot | WatchScan | WatchReadCheckpoints | WatchWriteCheckpoints

/** The reply to each {@link WatchOperation}. */
export interface WatchReplies {
  'watch.notifications': WatchNotificationsReply
  'watch.snapshot': WatchSnapshotReply
  'watch.scan': WatchScanReply
  'watch.readCheckpoints': WatchReadCheckpointsReply | WatchWrongTypeReply
  'watch.writeCheckpoints': WatchWriteCheckpointsReply | WatchWrongTypeReply
}
