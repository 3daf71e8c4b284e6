/**
 * The types of Holdfast's own minimal ZooKeeper client, which this folder implements. It supports only
 * the requests that the locks need.
 *
 * Holdfast does not use a client library because it needs the send and reply times of individual pings and
 * writes. From these it computes how long a lock is safe to use (see `session-validity.ts`).
 */
import type { ConnectionOptions } from 'node:tls'
import type { Clock } from '../../../util/clock.ts'
import type { ZooKeeperAddress } from '../../address/zookeeper.ts'
import type { ZooKeeperError } from './errors.ts'

/** The configuration of a client session. */
export interface SessionConfig {
  readonly address: ZooKeeperAddress
  /** The session timeout to request. The servers may negotiate a shorter or longer one. */
  readonly timeoutMs: number
  /** How long to keep trying to open the session. */
  readonly openTimeoutMs: number
  readonly clock: Clock
  /** Who may access new nodes: everyone, or only the user of this session. By default, the root's users. */
  readonly acl?: 'open' | 'creator' | undefined
  /** How to authenticate with the address's user and password. @defaultValue `digest` */
  readonly login?: 'digest' | 'sasl' | undefined
  /** Whether opening a session creates a missing root. @defaultValue true */
  readonly createRoot?: boolean | undefined
  /** Options for `tls.connect()`, such as `ca`, `cert` and `key`. */
  readonly tls?: ConnectionOptions | undefined
}

/** `down` means that the client is reconnecting. For `ended`, see {@link SessionListener.onEnded}. */
export type SessionState = 'up' | 'down' | 'ended'

/** Callbacks for changes of a session's state. They are called synchronously. */
export interface SessionListener {
  /**
   * The connection was lost. The session survives if it reconnects in time. Pending requests reject after
   * this call.
   */
  onDown?(cause: Error): void
  /** The session is connected again. Watches are restored, but events may have been missed. */
  onUp?(): void
  /** The server has answered a request that was sent at `sentAtMs`, and thus all earlier ones. Pings do not count. */
  onReply?(sentAtMs: number): void
  /**
   * The session has expired or was closed (`Closed`). Called once, after all watchers have received `ended`.
   * The client never infers expiry from a timeout: while no server is reachable, the state stays `down`.
   */
  onEnded?(reason: ZooKeeperError): void
}

/**
 * The guarantee that a committed write gives: the session cannot expire before `sentAtMs + durationMs`, so
 * its ephemeral nodes keep their locks until then. Callers must subtract a margin for clock drift. Reads,
 * pings and reconnects give no such guarantee.
 */
export interface SessionValidity {
  /** The monotonic time just before the write was sent. */
  readonly sentAtMs: number
  /**
   * How long after `sentAtMs` the session is guaranteed to be alive. Normally two thirds of the session
   * timeout. It can be as low as 0 if recent pings were answered late.
   */
  readonly durationMs: number
}

/** The result of a committed write. `validity` says how long the session is now guaranteed to stay alive. */
export type WriteResult<T> = T & { readonly validity: SessionValidity }

/** The lifetime of a znode, and whether the server appends a ten-digit sequence number to its name. */
export type CreateMode =
  | 'persistent'
  | 'persistent-sequential'
  | 'ephemeral'
  | 'ephemeral-sequential'
  /** The server deletes a container some time after its last child is deleted. */
  | 'container'

/** The reply to a create request. */
export interface CreatedNode {
  /** The path of the new node, including the number of a sequential one. */
  readonly path: string
  readonly stat: Stat
}

/**
 * One operation of a ZooKeeper transaction (`multi`). If `version` is given, the znode's data must have that
 * version.
 */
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

/** The result of one `multi` operation: the `path` of a `create`, or the `stat` of a `setData`. */
export interface MultiOpResult {
  readonly path?: string | undefined
  readonly stat?: Stat | undefined
}

/** The reply to `getChildren2`. */
export interface Children {
  readonly names: readonly string[]
  /** The stat of the parent node. */
  readonly stat: Stat
}

/** The reply to `getData`. */
export interface NodeData {
  readonly data: Buffer
  readonly stat: Stat
}

/**
 * A znode's metadata. Transaction ids (zxids) are converted to numbers, so they are exact only if
 * `Number.isSafeInteger` is true.
 */
export interface Stat {
  /** The zxid of the transaction that created the node. */
  readonly czxid: number
  /** The zxid of the transaction that last changed the node's data. */
  readonly mzxid: number
  /** The creation time in epoch milliseconds, by the server's clock. */
  readonly ctime: number
  /** The version of the node's data: 0 at creation, and one more with each change. */
  readonly version: number
  /** The id of the owning session, or `0n` if the node is not ephemeral. */
  readonly ephemeralOwner: bigint
  readonly numChildren: number
}

/**
 * Why a watch fired. `children` means that a child was created or deleted, and `ended` that the session has
 * ended.
 */
export type WatchEvent = 'deleted' | 'changed' | 'children' | 'ended'

/**
 * A callback that is called once when a watch fires. It may run before the promise of the read that set the
 * watch resolves. It never runs if that read fails.
 */
export type Watcher = (event: WatchEvent) => void
