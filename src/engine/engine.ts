import type { Delivery } from './delivery.js'
import type { StoreFacts, FactsRequest } from './facts.js'
import type { Operation, RenewRequest, ReplyOf } from './operations.js'
import type { ObjectType } from '../diagnostics.js'
import { errorToJson } from '../util/error-json.js'
import type { SqlQuery } from '../util/sql-query.js'

export { abandon, newDelivery, type Delivery } from './delivery.js'

/** Why an engine did not answer. */
export type EngineErrorKind =
  /** The store cannot be reached or cannot serve now. Another try may succeed. */
  | 'unavailable'
  /** The store refuses the operation and will refuse it again. */
  | 'refused'
  /** The user's client is closed. */
  | 'closed'
  /** The operation was not sent, because the caller had abandoned it. */
  | 'abandoned'

/** What is known about an operation without a reply. */
export interface EngineErrorDetails {
  readonly kind: EngineErrorKind
  /** Whether the operation may have been executed, or may be later. */
  readonly outcome: 'not-applied' | 'unknown'
  readonly cause?: unknown
  /** Set if the operation was granted but too few replicas confirmed it. */
  readonly shortfall?: ReplicaShortfall | undefined
}

/** How many replicas confirmed a grant, and how many were required. */
export interface ReplicaShortfall {
  readonly acks: number
  readonly wanted: number
}

/** The error for an operation that got no reply. */
export class EngineError extends Error {
  override readonly name: string = 'EngineError'
  readonly kind: EngineErrorKind
  /** Whether the operation may have been executed, or may be later. */
  readonly outcome: 'not-applied' | 'unknown'
  /** Set if the operation was granted but too few replicas confirmed it. The grant has to be undone. */
  readonly shortfall: ReplicaShortfall | undefined

  constructor(message: string, { kind, outcome, cause, shortfall }: EngineErrorDetails) {
    super(message, cause === undefined ? undefined : { cause })
    this.kind = kind
    this.outcome = outcome
    this.shortfall = shortfall
  }

  /** Users see this error in `holdfast:renew:failed` events. */
  toJSON(): unknown {
    return errorToJson(this)
  }
}

/** The object whose waiters a wake-up is meant for; the families are those of the channels. */
export interface Topic {
  readonly family: 'lock' | 'mutex' | 'read-write' | 'semaphore' | 'latch'
  readonly name: string
  /** The waiter, if each waiter has its own channel. It also gets the messages for all waiters of the name. */
  readonly owner?: string
}

/**
 * A hint that another attempt may succeed. It may be lost, doubled or late.
 * `one`: one waiter; `all`: everybody; `resync`: messages may have been missed;
 * `down`: no messages until the next `resync`.
 */
export type WakeHint = 'one' | 'all' | 'resync' | 'down'

/** A listener's share of a subscription. */
export interface Subscription {
  /** Settles when the engine has confirmed (true), or could not subscribe (false). Never rejects. */
  readonly live: Promise<boolean>
  /** The engine never sends messages, so their absence is not reported as a fault. */
  readonly silent?: true
  /** Checks the link after a message was missed. Resolves to false if it was dead, and then opens another. Never rejects. */
  check?(): Promise<boolean>
  /** Gives the share back. */
  close(): void
}

/** Keys whose writes are of interest: one, or all that fit a pattern in Redis' glob syntax. */
export interface KeyTopic {
  readonly kind: 'key' | 'pattern'
  /** The full key. */
  readonly name: string
}

/** Something was done to a key: a hint to look at it, that may be lost, doubled or late. */
export interface KeyEvent {
  readonly key: string
  /** The server's word for it: `set`, `del`, `expired` … */
  readonly event: string
}

/** Receives news of writes. `resync` means that some may have been missed; after `down` none come until the next `resync`. */
export type KeyEventListener = (news: KeyEvent | 'resync' | 'down') => void

/** The table that holds the locks on PostgreSQL, MySQL or MariaDB. */
export interface LockTable {
  /** The name with its schema, or on MySQL and MariaDB its database, as the option `table` accepts it. */
  readonly name: string
  /** Whether the table exists. */
  readonly exists: boolean
}

/** The contract between the runtime and a store that keeps the state of locks. */
export interface Engine {
  /** The engine's name in messages, e.g. `memory` or `redis (ioredis)`. */
  readonly name: string
  /** The prefix that is put before every base name. */
  readonly keyPrefix: string
  /** Replies and messages arrive over connections, so they are seen only when the event loop reads them. */
  readonly remote?: true
  /** Its idle connections let the process exit, so running callbacks and leader terms have to keep it alive. */
  readonly unrefsConnections?: true
  /**
   * How long a grant or renewal can be trusted, whatever lease time was requested. Holders renew before this time is
   * over. If it is undefined, the whole lease time can be trusted.
   */
  readonly trustMs?: number
  /** The engine serves waiters in order of arrival. Not even a reader passes a waiting writer. */
  readonly ordered?: true
  /** The most names in one `multi` operation, if more could not be done within a command's timeout. */
  readonly maxNames?: number
  /** Whether the client reports a connection; undefined if the engine needs none. */
  readonly connected?: boolean
  /** Whether the client was closed; undefined if the engine has no client. */
  readonly closed?: boolean
  /** Calls back when the client reports that it was closed. Returns a function that removes the listener. */
  onClosed?(listener: () => void): () => void
  /** The servers' address as a user would write it, and the last error in reaching them. Both are for messages. */
  readonly endpoint?: { readonly address: string; readonly lastError: Error | undefined }
  /** Reopens the engine's own connections, never the user's. It is called when commands repeatedly go unanswered. */
  reopen?(): void
  /** Makes an engine that closes idle connections keep one open whenever `isNeeded` returns true. */
  stayConnectedWhile?(isNeeded: () => boolean): void
  /**
   * Atomically executes one operation. Rejects with {@link EngineError} only. No time-out of its own.
   * Implemented for [Redis](./redis/redis-engine.ts), [databases](./sql/sql-engine.ts),
   * [ZooKeeper](./line/line-engine.ts) and [memory](./memory/memory-engine.ts).
   */
  execute<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>>
  /**
   * Calls back when the client reports a reconnection, after which holds may have changed. Returns a function that
   * removes the listener.
   */
  onReconnect?(listener: () => void): () => void
  /** Calls back when all holds are lost at once, as when their session ends. Returns a function that removes the listener. */
  onSessionLost?(listener: () => void): () => void
  /**
   * Checks inside the user's transaction that the hold of this renewal exists. Nobody else gets the lock until that
   * transaction ends. Engines that no transaction of the user's can reach omit the method. Rejects with the query's
   * error, or with a TypeError outside a transaction.
   */
  confirm?(renewal: RenewRequest<string>, query: SqlQuery): Promise<boolean>
  /** Listens for wake-ups. */
  subscribe(topic: Topic, listener: (hint: WakeHint) => void): Subscription
  /** How many connections listen for these wake-ups; undefined: that cannot be told. Never rejects. */
  subscriberCount?(topic: Topic): Promise<number | undefined>
  /** Listens for writes of data, by whomever. */
  subscribeToKeys(topic: KeyTopic, listener: KeyEventListener): Subscription
  /** Holds with equal batch keys may share one renewal. If the key is not empty, a failed renewal is retried hold by hold. */
  batchKey(name: string): string
  /**
   * Lists the names that match a pattern in Redis' glob syntax, including those of other data, in pages and in no
   * order. A name may come twice, and one that is created or removed meanwhile may or may not come. Rejects with {@link
   * EngineError} only.
   */
  scanNames(pattern: string): AsyncIterable<readonly string[]>
  /** Lists the clients that have described their process (`presence.tell`), with the guarantees of {@link Engine.scanNames}. */
  scanClients(): AsyncIterable<readonly string[]>
  /** Refuses a name that cannot be safe on this engine, by throwing; without I/O. */
  checkName(name: string, family?: Topic['family']): void
  /** Throws if the engine lacks this type of object, with a message that says what to use instead. It does no I/O. */
  checkObject?(type: ObjectType): void
  /** Refuses keys, or a pattern, that cannot be watched on this engine, by throwing; without I/O. */
  checkWatch(what: string | readonly string[]): void
  /** Locates the lock table without creating it. Engines without a table omit it. Rejects with {@link EngineError}. */
  lockTable?(): Promise<LockTable>
  /** Collects facts about the servers for the doctor. Engines without servers omit it. No answer of a server makes it reject. */
  collectFacts?(order: FactsRequest): Promise<StoreFacts>
  /** Closes what the engine itself opened. Never rejects. */
  close(): Promise<void>
}

/** The error of an operation that was abandoned before it could be sent. */
export function abandonedError(): EngineError {
  return new EngineError('The call was given up before it was sent', {
    kind: 'abandoned',
    outcome: 'not-applied',
  })
}
