import type { StoreFacts } from '../../../engine/facts.js'
import type { QueueEntry, QueueEntryKind } from '../../../engine/model/sequence-queue.js'
import type { ReservationSet } from '../../../engine/operations.js'
import type { CounterStore } from './counter-data.js'

/** The interface through which the engine opens sessions with a ZooKeeper ensemble. */
export interface StoreAdapter {
  /** The store's name in messages. */
  readonly name: string
  /** The servers and the root path, for messages. */
  readonly address: string
  /**
   * Opens a session. If `keepAlive` is false, the process may exit in the meantime. Rejects with an
   * `EngineError`, whose kind is `refused` if a retry would not help.
   */
  open(keepAlive: boolean): Promise<SessionAdapter>
  /** Whether an error of `open`, or a session's `lastError`, says that a server refused the login. */
  isRefusedLogin(error: Error): boolean
  /** Probes the servers for the health report of `doctor()`. `timeoutMs` applies to each probe. */
  collectFacts(timeoutMs: number): Promise<StoreFacts>
}

/** A queue entry together with the path of its znode. */
export interface QueueNode extends QueueEntry {
  readonly path: string
}

/** The children of a lock's znode at one moment. */
export interface QueueSnapshot {
  readonly nodes: readonly QueueNode[]
  /** True if the lock's znode has a child that is not a queue node. */
  readonly hasUnrelatedData: boolean
  /** The last fencing token issued, or 0 if there was none since the lock's znode was created. */
  readonly token: number
}

/** Describes a queue node to create. */
export interface NodeSpec {
  readonly name: string
  readonly kind: QueueEntryKind
  /** A fresh UUID, which becomes part of the node's name. */
  readonly id: string
  readonly owner: string
}

/**
 * The result of a successful write, which shows that the session is alive. The session cannot expire before
 * `confirmedAtMs` plus {@link SessionAdapter.validityMs}, less a margin for clock drift.
 */
export interface Confirmation {
  /**
   * The time from which the session's remaining lifetime (`validityMs`) is counted, on the monotonic clock.
   * This is normally when the write was sent. It is earlier if recent heartbeats were late, because the
   * session may then expire sooner.
   */
  readonly confirmedAtMs: number
}

/** Options for `confirmNode`, the write that verifies that a queue node still exists. */
export interface ConfirmOptions {
  /** The owner id to write into the node. If it is omitted, the node keeps its current owner. */
  readonly owner?: string | undefined
  /** Whether to issue a fencing token higher than all earlier ones. */
  readonly issueToken: boolean
}

/**
 * The bytes that one node's path uses out of `maxEphemeralBytes`, which limits the total path length of a
 * session's ephemeral nodes.
 */
export interface PathAllocation {
  /**
   * Returns the path's bytes to the session's `maxEphemeralBytes` budget. Call this once the node is known
   * not to exist. Further calls do nothing.
   */
  free(): void
}

/** Stores the acquired permits of a semaphore, one node each. */
export interface PermitStore {
  /**
   * Lists the permits, including all that were committed before this call. `onChange` is called once, when a
   * permit is created or deleted.
   */
  list(name: string, onChange?: () => void): Promise<readonly QueueNode[]>
  /** Creates permits with these ids in one transaction, and then lists all permits of the semaphore. */
  create(name: string, ids: readonly string[]): Promise<Confirmation & { readonly all: readonly QueueNode[] }>
  /** Deletes permits in one transaction. Returns false, and deletes none, if one of them is missing. */
  deleteAll(permits: readonly QueueNode[]): Promise<boolean>
}

/** The fields of a `ReservationSet` operation that are stored in the reservation's node. */
export type ReservationData = Pick<ReservationSet, 'id' | 'waitedMs' | 'permits' | 'ttlMs'>

/** A reservation read from its node. */
export interface StoredReservation extends ReservationData {
  readonly node: QueueNode
  /** The node's data version, which changes with each refresh. */
  readonly version: number
}

/** The nodes in a semaphore's queue, in sequence order. */
export interface PermitQueue {
  readonly reservations: readonly QueueNode[]
  /**
   * The queue nodes of waiters that use another library, such as Apache Curator. The first Curator waiter
   * also has a permit node, although it does not hold that permit yet.
   */
  readonly otherWaiters: readonly QueueNode[]
}

/**
 * Stores reservations as nodes in a semaphore's queue. A waiter uses a reservation to keep later callers from
 * taking the permits that it needs. A reservation with `permits` of 0 or less does not block the queue.
 */
export interface ReservationStore {
  /**
   * Lists the semaphore's queue. With `fresh`, the list reflects all earlier writes. `onChange` is called once, when a
   * node is created or deleted.
   */
  list(
    name: string,
    options?: { readonly fresh?: boolean; readonly onChange?: (() => void) | undefined },
  ): Promise<PermitQueue>
  /** Reads a reservation. Returns undefined if its node no longer exists. */
  read(node: QueueNode): Promise<StoredReservation | undefined>
  /** Creates a node at the end of the queue. After a lost reply, the node can be found by `spec.id`. */
  create(spec: NodeSpec, data: ReservationData): Promise<QueueNode>
  /**
   * Updates a reservation's data. Returns false if the caller must create a new node instead, because the
   * node was deleted or needs a different name. The name shows whether the reservation blocks other waiters,
   * which it does only while `permits` is positive.
   */
  update(node: QueueNode, data: ReservationData): Promise<boolean>
  /** Deletes a reservation unless it has been updated since it was read. */
  deleteIfUnchanged(reservation: StoredReservation): Promise<void>
}

/** Callbacks for changes of a session's state. */
export interface SessionAdapterListener {
  onDown(): void
  /** The session has reconnected. Watches are restored, but events may have been missed. */
  onUp(): void
  /** The session has ended, and its ephemeral nodes with it. */
  onEnded(): void
}

/**
 * The engine's view of one session, in terms of lock names and queue nodes. Requests are executed in the
 * order in which they are sent. Store failures reject with `EngineError`.
 */
export interface SessionAdapter {
  readonly state: 'up' | 'down' | 'ended'
  /** For how many milliseconds the session is guaranteed to stay alive after a write that commits. */
  readonly validityMs: number
  /** Why the session is disconnected. A successful connection clears it. */
  readonly lastError: Error | undefined
  listen(listener: SessionAdapterListener): () => void

  /**
   * Counts a new node's path against the session's `maxEphemeralBytes` limit. Call this before creating the
   * node.
   *
   * @throws EngineError if the limit would be exceeded
   */
  allocate(spec: NodeSpec): PathAllocation
  /**
   * Creates a node at the end of the queue, and lists the queue. After a lost reply, the node can be found by
   * `spec.id`.
   */
  enqueue(spec: NodeSpec): Promise<Confirmation & { readonly node: QueueNode; readonly queue: QueueSnapshot }>
  /**
   * Creates a node at the same queue position (sequence number) as an existing node, so that both can hold
   * the lock together. Returns undefined if the existing node has been deleted.
   */
  createBeside(
    spec: NodeSpec,
    node: QueueNode,
  ): Promise<(Confirmation & { readonly node: QueueNode }) | undefined>
  /** Lists a lock's queue. With `fresh`, the list includes all writes committed before this call. */
  listQueue(name: string, fresh?: boolean): Promise<QueueSnapshot>
  /**
   * Sets a one-time watch for the node's deletion or change. Returns the node's owner and a function that
   * removes the watch, or undefined if the node no longer exists.
   */
  watch(
    node: QueueNode,
    onChange: () => void,
  ): Promise<{ readonly owner: string; readonly stop: () => void } | undefined>
  /** Reads the node's owner id. Returns undefined if the node no longer exists. */
  readOwner(node: QueueNode): Promise<string | undefined>
  /** Returns the node's `ctime` by the server's clock, or undefined if the node no longer exists. */
  readCreationTime(node: QueueNode): Promise<number | undefined>
  /**
   * Sends a write that verifies that the node still exists and the session is alive. Returns undefined if the
   * node is gone. The returned fencing `token` is 0 unless `options.issueToken` is true.
   */
  confirmNode(
    node: QueueNode,
    options: ConfirmOptions,
  ): Promise<(Confirmation & { readonly token: number }) | undefined>
  /** Confirms with a write that these nodes exist, and reports those that are missing. */
  confirmNodes(
    nodes: readonly QueueNode[],
  ): Promise<Confirmation & { readonly missing: ReadonlySet<QueueNode> }>
  /** Deletes a node. Returns false if it was already deleted. */
  deleteNode(node: QueueNode): Promise<boolean>
  /** Restarts a lock's sequence numbers at 0, unless its queue still has nodes. */
  resetSequence(name: string): Promise<void>
  /**
   * Describes the znode that stores this lock name: its path and its contents. The text is used in the
   * message of a `WrongTypeError`.
   */
  describe(name: string): Promise<string>
  /** The storage for counters: the count of each latch, and the total number of permits of each semaphore. */
  readonly counters: CounterStore
  readonly permits: PermitStore
  readonly reservations: ReservationStore
  readonly ticks: TickStore
  /** Returns the leader's wall clock in epoch milliseconds, which it obtains by making a dummy write. */
  readClock(): Promise<number>
  /** Returns a fresh ZooKeeper transaction id (zxid), which it obtains by making a dummy write. */
  nextZxid(): Promise<number>
  /** Lists the names of all locks, semaphores and latches that have a znode, and that start with `prefix`. */
  listNames(prefix?: string): Promise<readonly string[]>
  /** Returns the number of nodes directly below the root, without listing them. */
  countRootChildren(): Promise<number>
  /**
   * Stores the record that describes a running Holdfast client in an ephemeral node, for other processes to
   * read.
   */
  publishPresence(client: string, record: string): Promise<void>
  /** Returns the record that a client stored with `publishPresence`, or undefined if it cannot be read. */
  readPresence(client: string): Promise<string | undefined>
  /** Lists the Holdfast clients that have described themselves with `publishPresence`. */
  listClients(): Promise<readonly string[]>
  deletePresence(client: string): Promise<void>
  /**
   * Returns an id that identifies this ensemble and root path, and is the same for all sessions. The id is
   * created if it does not exist yet.
   */
  readDataId(): Promise<string>
  /** Ends the session, which deletes its ephemeral nodes. Never rejects. */
  close(): Promise<void>
}

/** The data of a job's tick record or run record, with the version needed to update it. */
export interface StoredTick {
  readonly text: string
  readonly version: number
}

/** Reads the records of jobs and the time of the next sweep, and writes them with compare-and-set. */
export interface TickStore {
  list(): Promise<readonly string[]>
  read(name: string): Promise<StoredTick | undefined>
  /** An empty text deletes the record. Resolves to false if the record has changed since `previous` was read. */
  write(name: string, text: string, previous: StoredTick | undefined): Promise<boolean>
}
