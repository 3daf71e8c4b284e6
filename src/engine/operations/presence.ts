/**
 * The operations on presence records. Each client that holds or waits for a lock stores a record that describes its
 * process. Engines treat the record as an opaque string.
 */

/** Stores or replaces a client's presence record. */
export interface PresenceWrite {
  readonly op: 'presence.write'
  /** The client id, which is also the prefix of the client's owner ids. */
  readonly client: string
  readonly record: string
  /** How long the record is kept. */
  readonly ttlMs: number
}

/** The reply to `presence.write`. */
export interface PresenceWriteReply {
  readonly outcome: 'written'
}

/** Reads a client's presence record. */
export interface PresenceRead {
  readonly op: 'presence.read'
  readonly client: string
}

/** The reply to `presence.read`. It is `unknown` if the record is missing or has expired. */
export type PresenceReadReply =
  | { readonly outcome: 'known'; readonly record: string }
  | { readonly outcome: 'unknown' }

/** Deletes the presence record of a client that is closing. */
export interface PresenceDelete {
  readonly op: 'presence.delete'
  readonly client: string
}

/** The reply to `presence.delete`. */
export interface PresenceDeleteReply {
  readonly outcome: 'deleted'
}

/** Any operation on a presence record. */
export type PresenceOperation = PresenceWrite | PresenceRead | PresenceDelete

/** The reply to each {@link PresenceOperation}. */
export interface PresenceReplies {
  'presence.write': PresenceWriteReply
  'presence.read': PresenceReadReply
  'presence.delete': PresenceDeleteReply
}
