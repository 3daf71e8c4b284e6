/** Each process that holds or waits describes itself in a text, which engines store without reading it. */

/** Stores the description of a process for a limited time. */
export interface PresenceTell {
  readonly op: 'presence.tell'
  /** What the owners of its locks begin with. */
  readonly client: string
  readonly card: string
  /** After this time it is forgotten. */
  readonly ttlMs: number
}

/** What `presence.tell` answers. */
export interface PresenceTellReply {
  readonly outcome: 'told'
}

/** Reads the description of a process. */
export interface PresenceAsk {
  readonly op: 'presence.ask'
  readonly client: string
}

/** What `presence.ask` answers. */
export type PresenceAskReply =
  { readonly outcome: 'known'; readonly card: string } | { readonly outcome: 'unknown' }

/** The process has ended. */
export interface PresenceEnd {
  readonly op: 'presence.end'
  readonly client: string
}

/** What `presence.end` answers. */
export interface PresenceEndReply {
  readonly outcome: 'forgotten'
}

/** The operations on processes. */
export type PresenceOperation = PresenceTell | PresenceAsk | PresenceEnd

/** The reply to each {@link PresenceOperation}. */
export interface PresenceReplies {
  'presence.tell': PresenceTellReply
  'presence.ask': PresenceAskReply
  'presence.end': PresenceEndReply
}
