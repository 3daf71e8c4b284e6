import { randomUUID } from 'node:crypto'
import type { Clock, Timer } from '../../../util/clock.js'
import type { Topic } from '../../../engine/engine.js'
import type { QueueEntryKind } from '../../../engine/model/sequence-queue.js'
import type { NodeSpec, SessionAdapter, PathAllocation, QueueNode } from './adapter.js'
import { SerialQueue } from '../../../util/defer.js'

const TOPIC_FAMILIES: Readonly<Record<QueueEntryKind, Topic['family']>> = {
  lock: 'lock',
  read: 'read-write',
  write: 'read-write',
  permit: 'semaphore',
  reservation: 'semaphore',
}

/** Identifies a local entry by the object's name, the kind of node and the owner. */
export type EntryKey = Omit<NodeSpec, 'id'>

type EntryState = 'new' | 'unknown' | 'waiting' | 'held' | 'ended'

/** The node that a new entry takes over from another entry. `state` defaults to `new`. */
interface InheritedNode {
  readonly id: string
  readonly node: QueueNode | undefined
  readonly state?: EntryState
}

/**
 * Records when the request that created a queue node proved the session alive, on the monotonic clock
 * (`confirmedAtMs`) and on the wall clock (`wallMs`).
 */
interface CreateConfirmation {
  readonly confirmedAtMs: number
  readonly wallMs: number
}

/**
 * This process's record of one owner's node in one queue, whether the owner waits or holds.
 *
 *     new ──created──▶ waiting ──first, and confirmed──▶ held ──released or expired──▶ ended
 *      ▲ └──reply lost──▶ unknown ──node found──▶ waiting
 *      └──node not found────┘
 */
export class LocalEntry implements NodeSpec {
  readonly name: string
  readonly kind: QueueEntryKind
  readonly owner: string
  /** The session that owns the entry's ephemeral node. */
  readonly session: SessionAdapter
  /** The owner's hold count. */
  count = 1
  /**
   * When the node's create request proved the session alive. Undefined if the reply to that request was lost.
   */
  creation: CreateConfirmation | undefined
  /** When a write last confirmed the hold. */
  confirmedAtMs = 0
  /** When the hold expires; `Infinity` while the owner waits. */
  expiresAtMs: number = Infinity
  /** The end of the lock's `minHold`. If the owner releases earlier, the node is kept until this time. */
  minHoldUntilMs = 0
  /** When `setExpiry` was last called. A renewal that was sent before this time must not extend the hold. */
  expirySetAtMs: number = -Infinity
  /** When the owner first joined the queue. */
  enqueuedAtMs = 0
  /** How long this reader had waited when it overtook waiting writers, or 0 if it did not. */
  overtookAfterMs = 0
  #expiryTimer: Timer | undefined
  #allocation: PathAllocation | undefined
  #pendingDiscard: Promise<void> | undefined
  #state: EntryState
  #id: string
  #node: QueueNode | undefined
  #activeWatch: { readonly id: string; readonly owner: string; readonly stop: () => void } | undefined
  readonly #operationQueue = new SerialQueue()

  /** Pass `from` to take over the node of another entry. */
  constructor({ name, kind, owner }: EntryKey, session: SessionAdapter, from?: InheritedNode) {
    this.name = name
    this.kind = kind
    this.owner = owner
    this.session = session
    this.#state = from?.state ?? 'new'
    this.#id = from?.id ?? this.#newId()
    this.#node = from?.node
  }

  get state(): EntryState {
    return this.#state
  }

  /** The id in the node's name, by which the node is found after a lost reply. */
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

  /** The category of notifications that wake this entry's waiters, such as `lock` or `semaphore`. */
  get family(): Topic['family'] {
    return TOPIC_FAMILIES[this.kind]
  }

  /**
   * Runs `work` after this entry's earlier operations, which may still be in flight although their callers
   * have given up.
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
    if (this.#state !== 'ended') this.#allocation ??= this.session.allocate(this)
  }

  /**
   * Takes over the share of `maxEphemeralBytes` that `source` holds. Used when a node moves to this entry.
   */
  takeAllocation(source: LocalEntry): void {
    this.#allocation = source.#detachAllocation()
  }

  #detachAllocation(): PathAllocation | undefined {
    const allocation = this.#allocation
    this.#allocation = undefined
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
  markEnqueued(node: QueueNode, confirmation: CreateConfirmation, sentAtMs: number): void {
    this.creation = confirmation
    this.enqueuedAtMs ||= sentAtMs
    this.markWaiting(node)
  }

  markWaiting(node: QueueNode): void {
    this.#node = node
    this.#state = 'waiting'
  }

  /** Records that the node may or may not exist, because no reply to its create has arrived. */
  markUnknown(): void {
    this.#state = 'unknown'
  }

  /** Starts or extends the hold. An existing hold is never shortened. */
  markHeld(expiresAtMs: number): void {
    this.expiresAtMs = this.#state === 'held' ? Math.max(this.expiresAtMs, expiresAtMs) : expiresAtMs
    this.#state = 'held'
    this.unwatch()
  }

  setConfirmedAt(atMs: number): void {
    this.confirmedAtMs = atMs
  }

  setCount(count: number): void {
    this.count = count
  }

  setOvertookAfter(ms: number): void {
    this.overtookAfterMs = ms
  }

  /** Overrides the expiry, even with an earlier one. The caller must call `scheduleExpiry` again. */
  setExpiry(expiresAtMs: number, nowMs: number): void {
    this.expiresAtMs = expiresAtMs
    this.expirySetAtMs = nowMs
    this.#expiryTimer?.cancel()
  }

  setMinHoldUntil(untilMs: number): void {
    this.minHoldUntilMs = untilMs
  }

  /** Calls `onExpiry` when the hold expires, taking later extensions into account. */
  scheduleExpiry(clock: Clock, onExpiry: () => void): void {
    const checkExpiry = (): void => {
      if (clock.now() < this.expiresAtMs) this.scheduleExpiry(clock, onExpiry)
      else onExpiry()
    }
    this.#expiryTimer = clock.setTimer(checkExpiry, this.expiresAtMs - clock.now(), false)
  }

  /** Runs `discard` on the first call. Later calls share its promise. */
  discardOnce(discard: () => Promise<void>): Promise<void> {
    return (this.#pendingDiscard ??= discard())
  }

  /** Forgets the node and returns to `new`. The next node gets a fresh id. */
  reset(): void {
    this.unwatch()
    this.#state = 'new'
    this.#id = this.#newId()
    this.#node = undefined
    this.creation = undefined
  }

  /** Returns the owner of `node` if this entry has a watch on it that has not fired. */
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
    // The watch may have fired before this continuation runs.
    if (!watch.changed) this.#activeWatch = { id: node.id, ...result }
    return result.owner
  }

  unwatch(): void {
    this.#activeWatch?.stop()
    this.#activeWatch = undefined
  }

  /** Ends the entry locally, without deleting its node. */
  end(): void {
    this.#state = 'ended'
    this.#expiryTimer?.cancel()
    this.#allocation?.free()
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
