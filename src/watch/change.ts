/** The kinds of change that a watch reports: a key was created or modified, was deleted, or expired. */
export type WatchEvent = 'change' | 'delete' | 'expire'

/**
 * Describes how a key changed between two reads.
 * @category Watch data
 */
export interface Change {
  /**
   * `change` if the key is new or its value differs; `delete` if it was deleted, renamed, moved or evicted;
   * `expire` if its TTL ended.
   */
  readonly event: WatchEvent
  /** The key that changed, without the client's key prefix. */
  readonly key: string
  /** Whether the key did not exist before this `change` event. */
  readonly created: boolean
  /**
   * The key's type, as `TYPE` reports it; for a removed key, its last known type. Undefined if the key was
   * created and removed between two reads.
   */
  readonly type: string | undefined
  /** The key's remaining time to live in milliseconds: `Infinity` if it has no TTL, 0 if it was removed. */
  readonly ttl: number
  /**
   * Whether only a sample of the value was compared. This happens for streams, and for values larger than the
   * `exactUpTo` option.
   */
  readonly sampled: boolean
  /** How many earlier changes of this key were merged into this one because the buffer was full. */
  readonly merged: number
  /**
   * A signal that aborts when the watch ends, or when the watch loses the lock passed as its `under` option.
   */
  readonly signal: AbortSignal
}

/** Handles one change, and may be asynchronous. Errors that it throws are passed to `onError`. */
export type WatchCallback = (change: Change) => unknown

/**
 * Handles an error of a watch. If a callback threw it, `change` is the change being handled. Otherwise the
 * watch itself failed, for example to read its keys, and `change` is undefined.
 */
export type WatchErrorCallback = (error: unknown, change: Change | undefined) => unknown
