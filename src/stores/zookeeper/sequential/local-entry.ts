import { randomUUID } from 'node:crypto'
import type { Clock, Timer } from '../../../util/clock.ts'
import type { Topic } from '../../../engine/engine.ts'
import type { QueueEntryKind } from '../../../engine/model/sequence-queue.ts'
import { SerialQueue } from '../../../util/defer.ts'
import type { Confirmation, NodeSpec, QueueNode } from '../znodes/types.ts'
import type { ZnodeSession } from '../znodes/session.ts'
import type { PathAllocation } from '../znodes/ephemeral-budget.ts'

const TOPIC_FAMILY_BY_NODE_KIND: Readonly<Record<QueueEntryKind, Topic['family']>> = {
  lock: 'lock',
  read: 'read-write',
  write: 'read-write',
  permit: 'semaphore',
  reservation: 'semaphore',
}

/** Identifies a queue entry by the name of its lock or semaphore, the kind of node, and the owner. */
export type EntryKey = Omit<NodeSpec, 'id'>

type EntryState = 'new' | 'unknown' | 'waiting' | 'held' | 'ended'

/**
 * Describes an existing queue node that is transferred to a new entry. `state` is the initial state of the
 * new entry, and defaults to `new`.
 */
interface InheritedNode {
  readonly id: string
  readonly node: QueueNode | undefined
  readonly state?: EntryState
}

/** The write that created a queue node, and its time on the wall clock. */
interface NodeCreationConfirmation extends Confirmation {
  readonly wallMs: number
}

/**
 * Tracks one node that this process has in a ZooKeeper queue. The node's owner is either waiting for the lock
 * or holding it. The entry moves through these states:
 *
 *     new ──created──▶ waiting ──first, and confirmed──▶ held ──released or expired──▶ ended
 *      ▲ └──reply lost──▶ unknown ──node found──▶ waiting
 *      └──node not found────┘
 */
export class LocalQueueEntry implements NodeSpec {
  readonly name: string
  readonly kind: QueueEntryKind
  readonly owner: string
  /** The session that owns the entry's ephemeral node. */
  readonly session: ZnodeSession
  /** How many times the owner has acquired this re-entrant lock without releasing it. */
  count = 1
  /** When this entry's node was created. Undefined if the reply to the create request was lost. */
  creation: NodeCreationConfirmation | undefined
  /** The last successful ZooKeeper write that showed that the lock was still held. */
  confirmation: Confirmation | undefined
  /** When the hold expires; `Infinity` while the owner waits. */
  expiresAtMs: number = Infinity
  /** When the minimum hold time (`minHold`) ends. The node is kept until then, even after a release. */
  minHoldUntilMs = 0
  /**
   * When `setExpiry` last overwrote the expiry. The reply to a renewal that was sent before this time is
   * ignored, so that it cannot undo the new expiry.
   */
  expirySetAtMs: number = -Infinity
  /** When the entry's node was requested, or was found after a lost reply. */
  enqueuedAtMs = 0
  #expiryTimer: Timer | undefined
  #pathAllocation: PathAllocation | undefined
  #pendingDiscard: Promise<void> | undefined
  #state: EntryState
  #id: string
  #node: QueueNode | undefined
  #activeWatch: { readonly id: string; readonly owner: string; readonly stop: () => void } | undefined
  readonly #operationQueue = new SerialQueue()

  /** Creates an entry. Pass `inheritedNode` if the entry takes over the queue node of another entry. */
  constructor({ name, kind, owner }: EntryKey, session: ZnodeSession, inheritedNode?: InheritedNode) {
    this.name = name
    this.kind = kind
    this.owner = owner
    this.session = session
    this.#state = inheritedNode?.state ?? 'new'
    this.#id = inheritedNode?.id ?? this.#newId()
    this.#node = inheritedNode?.node
  }

  get state(): EntryState {
    return this.#state
  }

  /**
   * The id that is part of the node's name. If the reply to the create request is lost, the node is found by
   * this id.
   */
  get id(): string {
    return this.#id
  }

  get node(): QueueNode | undefined {
    return this.#node
  }

  /** Whether the node is being deleted in the background. The owner gets a new entry for its next request. */
  get isDiscarded(): boolean {
    return this.#pendingDiscard !== undefined
  }

  /** Whether the entry may still hold its lock: it has not ended, and the deletion of its node has not begun. */
  get isLive(): boolean {
    return this.#state !== 'ended' && !this.isDiscarded
  }

  /** The category of notifications that wake this entry's waiters, such as `lock` or `semaphore`. */
  get family(): Topic['family'] {
    return TOPIC_FAMILY_BY_NODE_KIND[this.kind]
  }

  /**
   * Runs `work` once all earlier operations on this entry have finished. An earlier operation can still be
   * running after its caller has timed out or aborted.
   */
  serialize<T>(work: () => Promise<T>): Promise<T> {
    return this.#operationQueue.run(work)
  }

  /**
   * Counts the node's path against the session's `maxEphemeralBytes` limit. Call this before creating the
   * node. The bytes stay counted until the entry ends, even if the create request gets no reply.
   *
   * @throws EngineError if the limit would be exceeded
   */
  allocate(): void {
    if (this.#state !== 'ended') this.#pathAllocation ??= this.session.allocate(this)
  }

  /**
   * Moves the bytes that `sourceEntry` counts against the `maxEphemeralBytes` limit to this entry. Call this
   * when the queue node is transferred to this entry.
   */
  takeAllocation(sourceEntry: LocalQueueEntry): void {
    this.#pathAllocation = sourceEntry.#detachPathAllocation()
  }

  #detachPathAllocation(): PathAllocation | undefined {
    const allocation = this.#pathAllocation
    this.#pathAllocation = undefined
    return allocation
  }

  /** Sets the node without changing the state. */
  setNode(node: QueueNode | undefined): void {
    this.#node = node
  }

  /**
   * Stores the newly created node and marks the entry as waiting. `sentAtMs` is when the create request was
   * sent.
   */
  markEnqueued(node: QueueNode, confirmation: NodeCreationConfirmation, sentAtMs: number): void {
    this.creation = confirmation
    this.markWaiting(node, sentAtMs)
  }

  markWaiting(node: QueueNode, atMs: number): void {
    this.enqueuedAtMs = atMs
    this.#node = node
    this.#state = 'waiting'
  }

  /** Records that the node may or may not exist, because the create request has received no reply. */
  markUnknown(): void {
    this.#state = 'unknown'
  }

  /**
   * Marks the lock as held until `expiresAtMs`. If it is already held with a later expiry, that expiry is
   * kept.
   */
  markHeld(expiresAtMs: number): void {
    this.expiresAtMs = this.#state === 'held' ? Math.max(this.expiresAtMs, expiresAtMs) : expiresAtMs
    this.#state = 'held'
    this.unwatch()
  }

  /** Overrides the expiry, even with an earlier one. The caller must call `scheduleExpiry` again. */
  setExpiry(expiresAtMs: number, nowMs: number): void {
    this.expiresAtMs = expiresAtMs
    this.expirySetAtMs = nowMs
    this.#expiryTimer?.cancel()
  }

  /** Calls `onExpiry` when the hold expires, taking later extensions into account. */
  scheduleExpiry(clock: Clock, onExpiry: () => void): void {
    const checkExpiry = (): void => {
      if (clock.now() < this.expiresAtMs) this.scheduleExpiry(clock, onExpiry)
      else onExpiry()
    }
    this.#expiryTimer = clock.setTimer(checkExpiry, this.expiresAtMs - clock.now(), false)
  }

  /**
   * Starts deleting the entry's node by calling `discard`. If the deletion has already started, returns the
   * existing promise instead.
   */
  discardOnce(discard: () => Promise<void>): Promise<void> {
    return (this.#pendingDiscard ??= discard())
  }

  /**
   * Drops the reference to the queue node and resets the state to `new`. The next node that this entry
   * creates gets a new id.
   */
  reset(): void {
    this.unwatch()
    this.#state = 'new'
    this.#id = this.#newId()
    this.#node = undefined
    this.creation = undefined
  }

  /**
   * Returns the cached owner of `node`, which was read when this entry set a watch on that node. Returns
   * undefined if there is no such watch, or if the watch has fired.
   */
  watchedOwner(node: QueueNode): string | undefined {
    return this.#activeWatch?.id === node.id ? this.#activeWatch.owner : undefined
  }

  /**
   * Replaces the current watch with one on `node`. Returns the node's owner, or undefined if the node no
   * longer exists.
   */
  async watch(node: QueueNode, onChange: () => void): Promise<string | undefined> {
    this.unwatch()
    const watch = { changed: false }
    const result = await this.session.watch(node, () => {
      watch.changed = true
      if (this.#activeWatch?.id === node.id) this.#activeWatch = undefined
      onChange()
    })
    if (result === undefined) return undefined
    // Do not record the watch as active if it has already fired during the `await` above.
    if (!watch.changed) this.#activeWatch = { id: node.id, ...result }
    return result.owner
  }

  unwatch(): void {
    this.#activeWatch?.stop()
    this.#activeWatch = undefined
  }

  /** Marks this entry as ended. The node on the ZooKeeper server is not deleted. */
  end(): void {
    this.#state = 'ended'
    this.#expiryTimer?.cancel()
    this.#pathAllocation?.free()
    this.unwatch()
  }

  /**
   * Returns the id to put in the node's name. A permit uses its permit id, so that other processes can find
   * the node. Other kinds use a random UUID.
   */
  #newId(): string {
    return this.kind === 'permit' ? this.owner : randomUUID()
  }
}
