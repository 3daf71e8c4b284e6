import type { ConnectionOptions } from 'node:tls'
import type { Clock } from '../../../util/clock.js'
import type { ZooKeeperAddress } from '../../address/zookeeper.js'
import type { ZooKeeperError } from './errors.js'

/** What a session needs to know. */
export interface SessionConfig {
  /** From `parseZooKeeperAddress`. */
  readonly address: ZooKeeperAddress
  /** Asked for as the session's time-out; the servers may give less or more. */
  readonly timeoutMs: number
  /** How long to look for a server that gives a session. */
  readonly openTimeoutMs: number
  readonly clock: Clock
  /** Who may use the nodes that are made: everybody, or only who logs in as this session does. */
  readonly acl: 'open' | 'creator'
  /** How user and password of the address are told. @defaultValue `digest` */
  readonly login?: 'digest' | 'sasl' | undefined
  /** Whether opening a session creates a missing root. @defaultValue true */
  readonly createRoot?: boolean | undefined
  /** For servers with TLS, as Node has it: `ca`, `cert`, `key` … */
  readonly tls?: ConnectionOptions | undefined
}

/**
 * One session with an ensemble of ZooKeeper servers, from `openSession` until it is over. It never turns into another
 * one: whoever wants to go on opens a new session, and begins anew with all that was in the old one.
 *
 * - **Order.** Requests leave in the order of the calls, and the server carries them out in that order. Calls of one turn
 *   of the event loop go out together: `session.create(…)` and `session.children(…)` without an `await` in between are one
 *   batch.
 * - **Time.** Every request is answered, or rejects, within a quarter of `timeoutMs`: a server that is silent for so
 *   long is left for the next one. While there is no connection, requests reject at once: see {@link Session.whenUp}.
 * - **Paths** are absolute, and begin at the path of the address (`/holdfast` by default): `/orders` is `/holdfast/orders`
 *   on the server.
 *
 * All methods that give a promise reject with {@link ZooKeeperError} only.
 */
export interface Session {
  /** The session's id, which its nodes show as `ephemeralOwner`. */
  readonly id: bigint
  /** After how long without a sign of life the servers end the session. They say it, anew with each connection. */
  readonly timeoutMs: number
  /** `down`: there is no connection now, and the next one is looked for. `over`: see {@link SessionListener.onEnded}. */
  readonly state: 'up' | 'down' | 'ended'
  /** What the last committed write has proven; undefined before the first one. */
  readonly validity: SessionValidity | undefined
  /** What went wrong last on the way to a server, for messages; undefined since all went well. */
  readonly lastError: Error | undefined

  /** Makes a node (`create2`, or `createContainer`). */
  create(path: string, data: Uint8Array, mode: CreateMode): Promise<WriteResult<CreatedNode>>
  /** Replaces the data of a node; `stat.mzxid` is the number of this write. `version` as in {@link MultiOp}. */
  setData(path: string, data: Uint8Array, version?: number): Promise<WriteResult<{ readonly stat: Stat }>>
  /** Removes a node. `version` as in {@link MultiOp}. */
  delete(path: string, version?: number): Promise<WriteResult<object>>
  /**
   * Carries out all steps or none. If one fails, the error has its code and its number as `step`. One `check` alone is a committed
   * write, too, which changes nothing. No steps prove nothing.
   */
  multi(ops: readonly MultiOp[]): Promise<WriteResult<{ readonly results: readonly MultiOpResult[] }>>

  /** The names of a node's children, in no order, as this server knows them (`getChildren2`). */
  children(path: string, watcher?: Watcher): Promise<Children>
  /** The data of a node, as this server knows it. */
  getData(path: string, watcher?: Watcher): Promise<NodeData>
  /** Lets this server catch up with the leader: reads behind it see all that was committed before. */
  sync(path: string): Promise<void>

  /** Creates the root node and its ancestors if they are missing. */
  ensureRoot(): Promise<void>

  /** Nobody waits for this watcher any more. Harmless if it was called, or never set. */
  unwatch(path: string, watcher: Watcher): void
  /** Resolves when there is a connection; rejects after `limitMs`, or when the session is over. */
  whenUp(timeoutMs: number): Promise<void>
  /** Hears what becomes of the session. Returns how to stop. */
  listen(listener: SessionListener): () => void
  /**
   * Ends the session, and with it all its ephemeral nodes; without a connection the servers end it after `timeoutMs`. Requests
   * under way reject. Never rejects, and is bounded in time.
   */
  close(): Promise<void>
}

/** What becomes of a session. Listeners are called in the turn in which it is found out. */
export interface SessionListener {
  /** The connection is gone. The session goes on, if another one is found in time. Requests under way reject after this. */
  onDown?(cause: Error): void
  /** There is a connection again, in the same session. Watches are set anew, but something may have been missed. */
  onUp?(): void
  /**
   * The session is over: the servers have ended it, or it was closed (`Closed`). All watchers have been called with `over`
   * before. It is told once, and never by a guess: without any server the state stays `down`.
   */
  onEnded?(reason: ZooKeeperError): void
}

/**
 * What a committed write proves: until `sentAtMs + lastsMs` the servers have not ended the session, and nobody else can have got
 * what its ephemeral nodes hold. An allowance for the drift of clocks has to be taken off. Reads, pings and new connections prove nothing.
 */
export interface SessionValidity {
  /** Monotonic milliseconds right before the write was sent. */
  readonly sentAtMs: number
  /** Two thirds of the session's time-out; less if pings were late shortly before the write; 0: nothing. */
  readonly durationMs: number
}

/** The result of a committed write, with what it has proven. */
export type WriteResult<T> = T & { readonly validity: SessionValidity }

/** How long a node is to last, and whether the server puts a number of ten digits behind its name. */
export type CreateMode =
  | 'persistent'
  | 'persistent-sequential'
  | 'ephemeral'
  | 'ephemeral-sequential'
  /** Removed by the server when its last child is gone. */
  | 'container'

/** A node that was made. */
export interface CreatedNode {
  /** The path of the new node, including the number of a sequential one. */
  readonly path: string
  readonly stat: Stat
}

/** One step of a `multi`. `version`: that of the data, which a node must still have; @defaultValue any */
export type MultiOp =
  | { readonly op: 'check'; readonly path: string; readonly version?: number | undefined }
  | { readonly op: 'create'; readonly path: string; readonly data: Uint8Array; readonly mode: CreateMode }
  | {
      readonly op: 'setData'
      readonly path: string
      readonly data: Uint8Array
      readonly version?: number | undefined
    }
  | { readonly op: 'delete'; readonly path: string; readonly version?: number | undefined }

/** What came of the step of the same number: the `path` of a `create`, the `stat` of a `setData`. */
export interface MultiOpResult {
  readonly path?: string | undefined
  readonly stat?: Stat | undefined
}

/** A node's children. */
export interface Children {
  readonly names: readonly string[]
  /** The stat of the parent node. */
  readonly stat: Stat
}

/** A node's data. */
export interface NodeData {
  readonly data: Buffer
  readonly stat: Stat
}

/**
 * What the server knows of a node. Numbers of transactions are exact up to 2⁵³; beyond, `Number.isSafeInteger` says no.
 */
export interface Stat {
  /** The transaction that made the node. */
  readonly czxid: number
  /** The transaction that changed its data last. */
  readonly mzxid: number
  /** When it was made, in epoch milliseconds of the server. */
  readonly ctime: number
  /** The version of the node's data: 0 at creation, and one more with each change. */
  readonly version: number
  /** The session whose end removes it; 0n: none. */
  readonly ephemeralOwner: bigint
  readonly numChildren: number
}

/**
 * What has happened to a watched node; `children`: one of them has come or gone; `over`: the session is, and nothing more will be told.
 * A watcher is called at most once, perhaps before its caller has seen the answer. One whose request rejected is never called.
 */
export type WatchEvent = 'deleted' | 'changed' | 'children' | 'ended'

/** Hears once that a node has changed. */
export type Watcher = (event: WatchEvent) => void
