import type { Delivery } from './delivery.js'
import type { AnyExamination, ExaminationOrder } from './examination.js'
import type { Operation, Renew, ReplyOf } from './operations.js'
import type { ObjectType } from '../diagnostics.js'
import type { SqlQuery } from '../sql-query.js'

export { abandon, newDelivery, type Delivery } from './delivery.js'

/** Why an engine did not answer. */
export type EngineErrorKind =
  /** Not reachable, or not able to serve now: worth another try. */
  | 'unavailable'
  /** It refuses and will refuse again. */
  | 'refused'
  /** The user's client is closed. */
  | 'closed'
  /** Not sent, because the caller had abandoned the operation. */
  | 'abandoned'

/** What is known about an operation without a reply. */
export interface EngineTrouble {
  readonly kind: EngineErrorKind
  /** Whether the operation may have been executed, or may be later. */
  readonly outcome: 'not-applied' | 'unknown'
  readonly cause?: unknown
  /** It was granted, but too few replicas have it. */
  readonly shortfall?: Shortfall | undefined
}

/** How many replicas had confirmed a grant, and how many would have had to. */
export interface Shortfall {
  readonly acks: number
  readonly wanted: number
}

/** An operation without a reply. */
export class EngineError extends Error {
  override readonly name: string = 'EngineError'
  readonly kind: EngineErrorKind
  /** Whether the operation may have been executed, or may be later. */
  readonly outcome: 'not-applied' | 'unknown'
  /** It was granted, but too few replicas have it: it has to be undone. */
  readonly shortfall: Shortfall | undefined

  constructor(message: string, { kind, outcome, cause, shortfall }: EngineTrouble) {
    super(message, cause === undefined ? undefined : { cause })
    this.kind = kind
    this.outcome = outcome
    this.shortfall = shortfall
  }
}

/** The object whose waiters a wake-up is meant for; the families are those of the channels. */
export interface Topic {
  readonly family: 'lock' | 'mutex' | 'read-write' | 'semaphore' | 'latch'
  readonly name: string
  /** The waiter, where each has a channel of its own. It hears what is told to all of that name, too. */
  readonly owner?: string
}

/**
 * A hint that another attempt may succeed. It may be lost, doubled or late.
 * `one`: one waiter; `all`: everybody; `resync`: messages may have been missed;
 * `down`: no messages until the next `resync`.
 */
export type Hint = 'one' | 'all' | 'resync' | 'down'

/** A listener's share of a subscription. */
export interface Subscription {
  /** Settles when the engine has confirmed (true), or could not subscribe (false). Never rejects. */
  readonly live: Promise<boolean>
  /** The engine has no messages by nature: that none come is no trouble, and told to nobody. */
  readonly silent?: true
  /**
   * Finds out whether messages can come at all, after one was missed. False: the link for them was dead, and another one
   * is opened. Never rejects.
   */
  check?(): Promise<boolean>
  /** Gives the share back. */
  close(): void
}

/** Keys whose writes are of interest: one, or all that fit a pattern in Redis' glob syntax. */
export interface DataTopic {
  readonly kind: 'key' | 'pattern'
  /** The full key. */
  readonly name: string
}

/** Something was done to a key: a hint to look at it, that may be lost, doubled or late. */
export interface News {
  readonly key: string
  /** The server's word for it: `set`, `del`, `expired` … */
  readonly event: string
}

/** Hears of writes. `resync`: some may have been missed; `down`: nothing is told until the next `resync`. */
export type DataListener = (news: News | 'resync' | 'down') => void

/** Where the state of locks lives. */
export interface Engine {
  /** For messages, e.g. `memory`, `redis (ioredis)`. */
  readonly name: string
  /** Put before every base name. */
  readonly keyPrefix: string
  /** Answers and messages come over links, and are there when the event loop gets to them. */
  readonly linked?: true
  /**
   * How long its word is good that somebody holds something, whatever time that was taken for: holders ask again before. Undefined:
   * for all of that time.
   */
  readonly trustMs?: number
  /** Whoever waits has a place in it, and nobody who comes later goes first: not even a reader, while a writer waits. */
  readonly ordered?: true
  /** Whether it has a connection, as far as the client says; undefined: it needs none. */
  readonly connected?: boolean
  /** Whether its client was closed; undefined: it has none. */
  readonly closed?: boolean
  /** Calls back when its client is closed, as far as that is told. Returns how to stop. */
  onClosed?(listener: () => void): () => void
  /** Where its servers are, as a user would write it, and what went wrong last on the way there: for messages. */
  readonly whereabouts?: { readonly address: string; readonly trouble: Error | undefined }
  /** Commands were not answered again and again: opens the engine's own connections anew, never the user's. */
  reopen?(): void
  /** Atomically executes one operation. Rejects with {@link EngineError} only. No time-out of its own. */
  execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>>
  /** Calls back when a link is back, as far as that is told: what is held may have changed meanwhile. Returns how to stop. */
  onLinkChange?(listener: () => void): () => void
  /** Calls back when everything that it holds is gone at once, as with the session that it belonged to. Returns how to stop. */
  onSessionLost?(listener: () => void): () => void
  /**
   * Whether the hold of this renewal is there, asked in a transaction of the user's: until that ends, nobody else gets the lock.
   * Undefined: no transaction of the user's can lead here. Rejects with what the query does; TypeError outside of a transaction.
   */
  confirm?(renewal: Renew<string>, query: SqlQuery): Promise<boolean>
  /** Listens for wake-ups. */
  subscribe(topic: Topic, listener: (hint: Hint) => void): Subscription
  /** How many connections listen for these wake-ups; undefined: that cannot be told. Never rejects. */
  audience?(topic: Topic): Promise<number | undefined>
  /** Listens for writes of data, by whomever. */
  listenTo(topic: DataTopic, listener: DataListener): Subscription
  /** Holds with equal keys may share one renewal. Where this is not '', one that failed is asked for again hold by hold. */
  batchKey(name: string): string
  /**
   * All names that fit a pattern in Redis' glob syntax, with those of other data, in pages and in no order. One may come twice; of what
   * is made or removed meanwhile nothing is sure. Rejects with {@link EngineError} only.
   */
  names(pattern: string): AsyncIterable<readonly string[]>
  /** The same for the clients that have told of their process (`presence.tell`). */
  clients(): AsyncIterable<readonly string[]>
  /** Refuses a name that cannot be safe on this engine, by throwing; without I/O. */
  checkName(name: string, family?: Topic['family']): void
  /** Refuses a type of object that this engine does not have, by throwing what to use instead; without I/O. */
  checkObject?(type: ObjectType): void
  /** Refuses keys, or a pattern, that cannot be watched on this engine, by throwing; without I/O. */
  checkWatch(what: string | readonly string[]): void
  /** Finds out what there is to know about its servers; undefined: it has none. Never rejects for what they answer. */
  examine?(order: ExaminationOrder): Promise<AnyExamination>
  /** Closes what the engine itself opened. Never rejects. */
  close(): Promise<void>
}
