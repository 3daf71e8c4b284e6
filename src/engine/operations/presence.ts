/** Each process that holds or waits describes itself in a text, which engines store without reading it. */

/** Stores the description of a process for a limited time. */
export interface PresenceWrite {
  readonly op: 'presence.write'
  /** What the owners of its locks begin with. */
  readonly client: string
  readonly record: string
  /** After this time it is forgotten. */
  readonly ttlMs: number
}

/** What `presence.tell` answers. */
export interface PresenceWriteReply {
  readonly outcome: 'written'
}

/** Reads the description of a process. */
export interface PresenceRead {
  readonly op: 'presence.read'
  readonly client: string
}

/** What `presence.ask` answers. */
export type PresenceReadReply =
  { readonly outcome: 'known'; readonly record: string } | { readonly outcome: 'unknown' }

/** The process has ended. */
export interface PresenceDelete {
  readonly op: 'presence.delete'
  readonly client: string
}

/** What `presence.end` answers. */
export interface PresenceDeleteReply {
  readonly outcome: 'deleted'
}

/** The operations on processes. */
export type PresenceOperation = PresenceWrite | PresenceRead | PresenceDelete

/** The reply to each {@link PresenceOperation}. */
export interface PresenceReplies {
  'presence.write': PresenceWriteReply
  'presence.read': PresenceReadReply
  'presence.delete': PresenceDeleteReply
}
